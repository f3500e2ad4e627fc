using System.Collections.Concurrent;
using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;

namespace AspireRedis.Coordination.Tests.Features.Projections;

/// <summary>Checks the memory, the commands and the keys that a projection needs.</summary>
public sealed class ProjectionCostTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int Megabyte = 1024 * 1024;

    private OwnServers _servers = null!;

    public async ValueTask InitializeAsync() => _servers = await OwnServers.StartAsync();

    public async ValueTask DisposeAsync() => await _servers.DisposeAsync();

    [Fact]
    public async Task Build_over_1000_events_of_200_KB_needs_a_heap_of_256_MB_at_most()
    {
        await using var writer = await StartAsync(AddSurveys);
        var answered = new SurveyAnswered("sales", Stars: 1, new string('x', 200_000));

        // One history has half of the events, and each other event has its own.
        foreach (var numbers in Enumerable.Range(0, 1000).Chunk(10))
        {
            await writer.Store.TransactAsync(
                tx => Task.WhenAll(numbers.Select(number => tx.AppendAsync<Survey>($"s{Math.Min(number, 500)}", answered))));
        }

        Dictionary<string, string?> environment = new() { ["DOTNET_gcServer"] = "0", ["DOTNET_GCHeapHardLimit"] = $"{256 * Megabyte:x}" };
        await using var projecting = ServiceProcess.StartDotNet(
            BuiltProject.Path("Tests/Puppet"), environment, ["project", _servers.ConnectionString, "1"]);

        var row = $"team-figures@v1:{new Partitions("teams", 4).TagOf("sales")}:sales";
        await Eventually.TrueAsync(HasEndedAsync, "the build has ended", TimeSpan.FromMinutes(2));
        Assert.DoesNotContain("memory", projecting.Output, StringComparison.OrdinalIgnoreCase);
        Assert.Contains("\"stars\":1000,", await writer.Database.StringGetAsync(row), StringComparison.Ordinal);

        async Task<bool> HasEndedAsync()
        {
            var state = await writer.Database.StringGetAsync("team-figures@v1:state:{teams:0}");
            return projecting.HasExited || $"{state}".Contains("Ready", StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Events_of_any_size_count_once_and_in_their_order()
    {
        int[] sizes = [10, 700_000, 10, 30_000, 700_000, 10];
        await using var writer = await StartAsync(AddSurveys);
        foreach (var (number, size) in sizes.Index())
        {
            var answered = new SurveyAnswered("sales", number + 1, new string('x', size));
            await Task.WhenAll(DeskSteps.Ids(5).Select(id => writer.Store.TransactAsync(tx => tx.AppendAsync<Survey>(id, answered))));
        }

        await using var reader = await StartAsync(redis => redis.Record<Notes>(record => record
            .Projects<Survey>(new Notes(""), survey => survey.On<SurveyAnswered>((row, e) => new Notes(row.Text + e.Event.Stars)))));

        await UntilBuiltAsync(reader);
        var rows = await Task.WhenAll(DeskSteps.Ids(5).Select(id => reader.Store.GetAsync<Notes>(id)));
        Assert.All(rows, row => Assert.Equal("123456", row!.Text));
    }

    [Fact]
    public async Task Large_rows_are_changed_and_deleted_in_several_commits()
    {
        ConcurrentQueue<long> readBytes = [];
        var text = new string('x', Megabyte / 2);
        await using var app = await StartAsync(redis =>
        {
            AddSurveys(redis);
            redis.Record<Notes>(record => record.Projects<Survey>(new Notes(text), survey => survey
                .On<SurveyAnswered>(e => e.Event.Team, (row, e) => new Notes(row.Text + e.Event.Stars))));
            redis.Services.InterceptCommits((commit, storage) =>
            {
                readBytes.Enqueue(commit.ReadBytes);
                return storage.CommitAsync(commit);
            });
        });
        await UntilBuiltAsync(app);

        await AnswerForEachTeamAsync(stars: 1);
        await AnswerForEachTeamAsync(stars: 2);
        await AssertRowsAsync();
        await app.Get<IProjections>().RebuildAsync<Notes>();
        await UntilBuiltAsync(app);

        await AssertRowsAsync();
        Assert.InRange(readBytes.Max(), Megabyte, 12 * Megabyte);

        async Task AnswerForEachTeamAsync(int stars)
        {
            var events = DeskSteps.Ids(30).Select(team => new SurveyAnswered(team, stars, Comment: ""));
            await app.Store.TransactAsync(tx => Task.WhenAll(events.Select(answered => tx.AppendAsync<Survey>("s1", answered))));
            await app.Store.CatchUpAsync<Survey>("s1");
        }

        async Task AssertRowsAsync()
        {
            foreach (var team in DeskSteps.Ids(30))
            {
                Assert.Equal("12", (await app.Store.GetAsync<Notes>(team))!.Text[text.Length..]);
            }
        }
    }

    [Fact]
    public async Task First_build_passes_other_keys_once_and_stores_little_progress()
    {
        await using var writer = await StartAsync(redis => redis.AddHistories());
        await writer.Store.OpenAsync(1);
        await _servers.Server.ExecuteAsync(default, "EVAL", "for i = 1, 100000 do redis.call('SET', 'cache:' .. i, '') end", "0");
        await using var client = await TestClient.ConnectAsync(_servers.ConnectionString);
        var saves = 0;
        var start = TimeProvider.System.GetTimestamp();

        await using var reader = await StartAsync(redis => redis.AddSources()
            .Record<Notes>(record => record.Projects<Ticket>(new Notes(""), ticket => ticket.On<TicketOpened>((row, _) => row)))
            .Services.InterceptCommits(CountAsync));

        await UntilBuiltAsync(reader);
        Assert.NotNull(await reader.Store.GetAsync<Notes>("t0"));
        Assert.InRange(await client.CallsAsync("scan"), 50, 110);

        // The scan stores its progress after the one history, at its end, and once a second.
        Assert.InRange(saves, 1, 2 + TimeProvider.System.GetElapsedTime(start).TotalSeconds);

        Task<CommitOutcome> CountAsync(Commit commit, IStorage storage)
        {
            Interlocked.Add(ref saves, commit.Writes.Keys.Count(address => address.Key.EndsWith("#progress", StringComparison.Ordinal)));
            return storage.CommitAsync(commit);
        }
    }

    [Theory]
    [InlineData("team-figures@v1:state:{teams:0}", "team-figures@v1:{teams:0}#progress")]
    [InlineData("team-figures@v1:state:*")]
    public async Task Build_deletes_the_old_rows_if_Redis_has_lost_build_states(params string[] lost)
    {
        await using var writer = await StartAsync(redis => redis.AddHistories());
        await writer.Store.OpenAsync(10);
        await using (var first = await StartAsync(redis => redis.AddSources().AddFigures()))
        {
            await UntilBuiltAsync(first);
        }

        await writer.Store.DeleteAsync("t0");
        foreach (var pattern in lost)
        {
            await _servers.Server.ExecuteAsync(default, ["DEL", .. await FindKeysAsync(pattern)]);
        }

        await using var second = await StartAsync(redis => redis.AddSources().AddFigures());

        await UntilBuiltAsync(second);
        await (await writer.Store.ReplayAsync(10)).AssertFiguresAsync(second.Store);
    }

    [Fact]
    public async Task Deleted_records_leave_no_bookkeeping_without_an_expiry()
    {
        await using var app = await StartAsync(redis => redis.AddHistories().AddFigures().AddTicketRows());
        await UntilBuiltAsync(app);
        var before = await FindLastingBookkeepingAsync();

        // The second history of each id takes the place of the first one.
        await app.Store.OpenAsync(20);
        await CatchUpAsync();
        await Task.WhenAll(DeskSteps.Ids(20).Select(app.Store.DeleteAsync));
        await app.Store.OpenAsync(20);
        await CatchUpAsync();
        Assert.NotEmpty((await FindLastingBookkeepingAsync()).Except(before));
        await Task.WhenAll(DeskSteps.Ids(20).Select(app.Store.DeleteAsync));

        await Eventually.HoldsAsync(async () => Assert.Empty((await FindLastingBookkeepingAsync()).Except(before)), "all keys expire");
        Assert.Equal(new TeamFigures(Opened: 8, Minutes: 80), await app.Store.GetAsync<TeamFigures>("sales"));

        Task CatchUpAsync() => Task.WhenAll(DeskSteps.Ids(20).Select(id => app.Store.CatchUpAsync<Ticket>(id)));
    }

    [Fact]
    public async Task Backlog_of_one_id_that_keeps_being_deleted_needs_no_more_round_trips_than_its_writer()
    {
        const int Deletions = 300;
        await using var app = await StartAsync(redis => redis.AddHistories().AddFigures());
        await UntilBuiltAsync(app);
        var groups = app.Get<IConsumerGroups>();
        await groups.PauseAsync("ticket:changes", "team-figures@v1");
        var before = await FindLastingBookkeepingAsync();
        var start = await CountRoundTripsAsync();
        for (var number = 0; number < Deletions; number++)
        {
            await app.Store.TransactAsync(async tx =>
            {
                await tx.AppendAsync<Ticket>("t0", new TicketOpened("t0", HelpDesk.Teams[number % 5]));
                tx.Delete<Ticket>("t0");
            });
        }

        var written = await CountRoundTripsAsync();
        await groups.ResumeAsync("ticket:changes", "team-figures@v1");
        await Eventually.TrueAsync(
            async () => await groups.DescribeAsync("ticket:changes", "team-figures@v1") is { Lag: 0, Pending: 0 }, "the group is idle");
        var projected = await CountRoundTripsAsync();

        output.WriteLine($"Round trips for {Deletions} deletions: writer {written - start}, projection {projected - written}");
        Assert.InRange(projected - written, 1, written - start);
        foreach (var team in HelpDesk.Teams)
        {
            Assert.Equal(new TeamFigures(Opened: Deletions / 5), await app.Store.GetAsync<TeamFigures>(team));
        }

        Assert.Empty((await FindLastingBookkeepingAsync()).Except(before));

        // Redis counts each read from a socket, so commands that are sent together count once.
        async Task<long> CountRoundTripsAsync()
        {
            var statistics = $"{await _servers.Server.ExecuteAsync(default, "INFO", "stats")}";
            return long.Parse(Regex.Match(statistics, "total_reads_processed:([0-9]+)").Groups[1].Value, CultureInfo.InvariantCulture);
        }
    }

    [Fact]
    public async Task Worker_that_stalls_until_after_a_deletion_counts_nothing_twice()
    {
        var partitions = new Partitions("teams", 4);
        var team = HelpDesk.Teams.First(team => partitions.TagOf(team) != partitions.TagOf("t0"));
        var stalled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var resumed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var app = await StartAsync(redis => redis.AddHistories().AddFigures());
        await using var slow = await StartAsync(redis => redis.AddSources().AddFigures().Services.InterceptCommits(StallAsync));
        await UntilBuiltAsync(app);
        await app.Get<IConsumerGroups>().PauseAsync("ticket:changes", "team-figures@v1");
        var before = await FindLastingBookkeepingAsync();

        await app.Store.AppendAsync("t0", new TicketOpened("t0", team), new TimeLogged("t0", team, 5));
        var catchingUp = slow.Store.CatchUpAsync<Ticket>("t0");
        await stalled.Task.WaitAsync(Eventually.DefaultBound);
        await app.Store.DeleteAsync("t0");
        await app.Store.CatchUpAsync<Ticket>("t0");
        resumed.SetResult();
        await catchingUp;

        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 5), await app.Store.GetAsync<TeamFigures>(team));
        Assert.Empty((await FindLastingBookkeepingAsync()).Except(before));

        async Task<CommitOutcome> StallAsync(Commit commit, IStorage storage)
        {
            if (commit.Records.Count > 0 && commit.Partition == partitions.TagOf(team) && commit.Writes.Keys.Any(IsCount))
            {
                stalled.TrySetResult();
                await resumed.Task.WaitAsync(Eventually.DefaultBound);
            }

            return await storage.CommitAsync(commit);
        }

        static bool IsCount(Address address) => address.Key.Contains('#', StringComparison.Ordinal);
    }

    private static void AddSurveys(RedisCoordinationBuilder redis) => redis.Record<Survey>(record => record
        .StartsWith<SurveyAnswered>(answered => new Survey(answered.Stars))
        .Fold<SurveyAnswered>((survey, _) => survey));

    private static Task UntilBuiltAsync(TestHost host)
        => Eventually.HoldsAsync(async () => Assert.Empty(await host.Get<IRecordMigrations>().ListAsync()), "the projections are built");

    /// <summary>Returns the positions, the counts and the keys of tickets that never expire.</summary>
    private async Task<List<string>> FindLastingBookkeepingAsync()
    {
        List<string> lasting = [];
        foreach (var pattern in new[] { "*#*", "*:t[0-9]*", "ticket:id:*" })
        {
            foreach (var key in await FindKeysAsync(pattern))
            {
                if (await _servers.Server.ExecuteAsync(default, "TTL", key) is -1L)
                {
                    lasting.Add(key);
                }
            }
        }

        return lasting;
    }

    private async Task<IEnumerable<string>> FindKeysAsync(string pattern)
    {
        var keys = (object?[])(await _servers.Server.ExecuteAsync(default, "KEYS", pattern))!;
        return keys.Select(key => $"{key}");
    }

    private Task<TestHost> StartAsync(Action<RedisCoordinationBuilder> configure)
        => TestHost.StartAsync(_servers.ConnectionString, configure);

    /// <summary>The event of the <see cref="HelpDesk"/>, with a text that makes it large.</summary>
    [RedisName("survey-answered")]
    public sealed record SurveyAnswered(string Team, int Stars, string Comment);

    [RedisName("notes")]
    public sealed record Notes(string Text);
}
