using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Pages.Tests.Support;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Projections;

public sealed class ProjectionFaultTests : IAsyncLifetime
{
    private OwnServers _servers = null!;

    public async ValueTask InitializeAsync() => _servers = await OwnServers.StartAsync();

    public async ValueTask DisposeAsync() => await _servers.DisposeAsync();

    [Fact]
    public async Task Reads_are_refused_and_health_shows_the_progress_during_a_long_build()
    {
        var gate = new CommitGate();
        gate.Close();
        await using var writer = await StartAsync(redis => redis.AddHistories());
        await writer.Store.OpenAsync(10);
        await using var reader = await StartAsync(redis => Project(redis).Services.InterceptCommits(gate.CommitAsync));
        await gate.UntilHeldAsync("t0");

        Task[] reads =
        [
            reader.Store.GetAsync<TeamFigures>("sales"),
            reader.Store.Query(HelpDesk.AllFigures).ToPageAsync(),
            reader.Store.TransactAsync(tx => tx.GetAsync<TeamFigures>("sales")),
        ];
        foreach (var read in reads)
        {
            Assert.True((await Assert.ThrowsAsync<ProjectionNotReadyException>(() => read)).IsTransient);
        }

        await reader.UntilHealthAsync("records", HealthStatus.Degraded, "Warning records:team-figures@v1:Running (0)");
        gate.Open();
        await reader.Store.UntilExactAsync(writer.Store, 10);
        await reader.UntilHealthAsync("records", HealthStatus.Healthy);
    }

    [Fact]
    public async Task Function_that_hangs_while_it_selects_a_row_blocks_only_its_record()
    {
        using var mended = new ManualResetEventSlim();
        await using var app = await StartAsync(redis => redis.AddHistories().Record<Account>(record => record
            .Projects<Ticket>(new Account(0), ticket => ticket.On<TicketOpened>(SelectRow, (row, _) => new Account(row.Balance + 1)))));
        await app.Store.GetAsync<Account>("all");
        try
        {
            await app.Store.OpenAsync(10);

            await app.UntilHealthAsync("records", HealthStatus.Degraded, ":Blocked");
            await Eventually.TrueAsync(async () => await app.Store.GetAsync<Account>("all") is { Balance: 9 }, "the other records count");
        }
        finally
        {
            mended.Set();
        }

        await Eventually.TrueAsync(async () => await app.Store.GetAsync<Account>("all") is { Balance: 10 }, "the blocked record counts");

        string SelectRow(RecordEvent<TicketOpened> opened)
        {
            mended.Wait(opened.RecordId == "t0" ? Timeout.Infinite : 0);
            return "all";
        }
    }

    [Fact]
    public async Task Function_that_hangs_blocks_only_its_record_and_degrades_the_health()
    {
        using var mended = new ManualResetEventSlim();
        await using var app = await StartAsync(redis => redis.AddHistories().AddTicketRows(
            assigned => mended.Wait(assigned.Agent == "ann" ? Timeout.Infinite : 0)));
        await app.Store.OpenAsync(10);
        await app.Store.Query(HelpDesk.RowsByAgent, "ann").ToPageAsync();
        try
        {
            await app.Store.AppendAsync("t0", new TicketAssigned("t0", "ann"));
            foreach (var id in Enumerable.Repeat("t0", 6).Concat(DeskSteps.Ids(10)))
            {
                await app.Store.AppendAsync(id, new TicketAssigned(id, "bob"));
            }

            await Eventually.TrueAsync(async () => (await app.Store.TicketsOfAsync("bob")).Count == 9, "the other rows follow");
            await app.UntilHealthAsync("records", HealthStatus.Degraded, ":Blocked");
            var blocking = Assert.Single(Assert.Single(await app.Get<IRecordMigrations>().ListAsync()).BlockingRecords);
            Assert.Matches("t0' .* has not returned", blocking.Reason);
        }
        finally
        {
            mended.Set();
        }

        await Eventually.TrueAsync(async () => (await app.Store.TicketsOfAsync("bob")).Count == 10, "the blocked row follows");
    }

    [Fact]
    public async Task Full_Redis_refuses_a_rebuild_but_still_deletes_a_record_and_its_row()
    {
        await using var app = await StartAsync(redis => Project(redis.AddHistories()));
        await app.Store.OpenAsync(10);
        await app.Store.UntilExactAsync(app.Store, 10);
        await _servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory", "1");

        await Assert.ThrowsAsync<TransactionRejectedException>(() => app.Get<IProjections>().RebuildAsync<TeamFigures>());
        await app.Get<DeploymentRoot>().Projections.CheckAsync(default);
        await (await app.Store.ReplayAsync(10)).AssertAsync(app.Store);

        await app.Store.DeleteAsync("t0");
        await Eventually.TrueAsync(async () => await app.Store.GetAsync<TicketRow>("t0") is null, "the row is deleted");
    }

    [Fact]
    public async Task Projection_is_built_again_if_one_partition_has_lost_its_keys()
    {
        await using var app = await StartAsync(redis => Project(redis.AddHistories()));
        await app.Store.OpenAsync(10);
        await app.Store.UntilExactAsync(app.Store, 10);
        var partitions = new Partitions("teams", 4);
        var team = HelpDesk.Teams.First(team => partitions.NumberOf(team) > 0);

        var keys = (object?[])(await _servers.Server.ExecuteAsync(default, "KEYS", $"*{partitions.TagOf(team)}*"))!;
        await _servers.Server.ExecuteAsync(default, ["DEL", .. keys.Select(key => $"{key}")]);

        var reading = app.Store.GetAsync<TeamFigures>(team);
        await app.Get<DeploymentRoot>().Projections.CheckAsync(default);
        Assert.Equal(new TeamFigures(Opened: 2, Minutes: 20), await reading);
        await app.Store.UntilExactAsync(app.Store, 10);
    }

    [Fact]
    public async Task Record_is_blocked_if_its_history_has_lost_events_that_the_rows_contain()
    {
        await using var app = await StartAsync(redis => Project(redis.AddHistories()));
        await app.Store.OpenAsync(1);
        await app.Store.UntilExactAsync(app.Store, 1);
        var history = $"ticket:history:{new Partitions("tickets", 3).TagOf("t0")}:t0";
        var lastEvent = $"{await app.Database.HashGetAsync(history, 2)}";

        // The event gets another random version, as if it had been lost and then appended again.
        await app.Database.HashSetAsync(history, 2, new string('0', StoredValue.VersionLength) + lastEvent[StoredValue.VersionLength..]);

        var failure = await Assert.ThrowsAsync<InvalidDataException>(() => app.Store.CatchUpAsync<Ticket>("t0"));
        Assert.Contains("Rebuild the projection", failure.Message, StringComparison.Ordinal);
        await app.Get<IProjections>().RebuildAsync<TicketRow>();
        await app.Get<IProjections>().RebuildAsync<TeamFigures>();
        await Eventually.HoldsAsync(async () => Assert.Empty(await app.Get<IRecordMigrations>().ListAsync()), "both are built");
    }

    [Fact]
    public async Task Id_of_a_deleted_record_remains_in_no_key_or_value_after_an_hour()
    {
        const string Id = "ann@example.org";
        await using var app = await StartAsync(redis => redis.AddFigures().AddSources()
            .Record<Survey>(record => record.StartsWith<SurveyAnswered>(answered => new Survey(answered.Stars)))
            .Record<Account>(record => record.Projects<Survey>(new Account(0), survey => survey.On<SurveyAnswered>((row, _) => row))));
        await app.Store.TransactAsync(tx => tx.AppendAsync<Survey>(Id, new SurveyAnswered("sales", 5)));
        await Eventually.TrueAsync(async () => await app.Store.GetAsync<Account>(Id) is not null, "the row exists");
        Assert.Contains(Id, await DumpAsync(), StringComparison.Ordinal);

        await app.Store.WriteAsync(tx => tx.Delete<Survey>(Id));
        await _servers.Redis.ExpireDeletedHistoriesAsync();

        await Eventually.HoldsAsync(async () => Assert.DoesNotContain(Id, await DumpAsync(), StringComparison.Ordinal), "the id is gone");

        async Task<string> DumpAsync()
        {
            await _servers.Server.ExecuteAsync(default, "CONFIG", "SET", "rdbcompression", "no");
            await _servers.Server.ExecuteAsync(default, "SAVE");
            return await File.ReadAllTextAsync(Path.Combine(_servers.Server.Directory, "dump.rdb"), System.Text.Encoding.Latin1);
        }
    }

    [Fact]
    public async Task Redis_user_with_only_Projects_runs_the_whole_life_of_a_projection()
    {
        string[] events = ["events:ticket-opened", "events:ticket-assigned", "events:time-logged"];
        var writerUser = await _servers.Redis.AddUserAsync(new RedisAccessRules("front").Histories("ticket", "survey").Publishes(events));
        var rules = new RedisAccessRules("reports").Projects("team-figures", "ticket", "survey").Projects("ticket-row", "ticket");
        var readerUser = await _servers.Redis.AddUserAsync(rules);
        await using var writer = await StartAsync(redis => redis.AddHistories(), writerUser);
        await writer.Store.OpenAsync(10);

        var reader = await StartAsync(redis => Project(redis), readerUser);
        await writer.Store.AppendAsync("t1", new TicketAssigned("t1", "ann"));
        await writer.Store.DeleteAsync("t2");
        await reader.Get<IProjections>().RebuildAsync<TeamFigures>();
        await reader.Store.UntilExactAsync(writer.Store, 10);
        await reader.UntilHealthAsync("records", HealthStatus.Healthy);
        await reader.DisposeAsync();
        await using var later = await StartAsync(redis => redis.AddSources(), readerUser);
        await Eventually.TrueAsync(() => later.Get<IProjections>().DeleteAsync("team-figures"), "the projection is deleted");

        var log = (object?[])(await _servers.Server.ExecuteAsync(default, "ACL", "LOG", "128"))!;
        var refused = log.Select(entry => ((object?[])entry!).Chunk(2).First(field => field[0] is "object")[1]).Select(name => $"{name}");
        Assert.DoesNotContain(refused, name => !RefusedCommands.IsDispensable(name));
        var warnings = writer.Log.Lines.Where(line => line.Level >= LogLevel.Warning);
        Assert.DoesNotContain(warnings, line => line.Text.Contains("ticket", StringComparison.Ordinal));
        Assert.NotNull(await Record.ExceptionAsync(() => later.Store.DeleteAsync("t0")));
        Assert.NotNull(await writer.Store.GetAsync<Ticket>("t0"));
    }

    [Fact]
    public async Task Deletion_of_a_history_changes_nothing_if_its_writer_may_not_rename()
    {
        var rules = new RedisAccessRules("front").Histories("ticket").Publishes("events:ticket-opened", "events:time-logged");
        var writerUser = await _servers.Redis.AddUserAsync(rules, word => word.Replace("+rename", "+type", StringComparison.Ordinal));
        var readerUser = await _servers.Redis.AddUserAsync(new RedisAccessRules("reports").Projects("team-figures", "ticket", "survey"));
        await using var writer = await StartAsync(redis => redis.AddHistories(), writerUser);
        await using var reader = await StartAsync(redis => redis.AddSources().AddFigures(), readerUser);
        await reader.Store.GetAsync<TeamFigures>("billing");
        await reader.Get<IConsumerGroups>().PauseAsync("ticket:changes", "team-figures@v1");
        await writer.Store.OpenAsync(1);

        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => writer.Store.TransactAsync(async tx =>
        {
            await tx.AppendAsync<Ticket>("t0", new TimeLogged("t0", "billing", 5));
            tx.Delete<Ticket>("t0");
        }));

        Assert.Contains("may not run RENAME", refusal.Message, StringComparison.Ordinal);
        await reader.Store.CatchUpAsync<Ticket>("t0");
        Assert.NotNull(await writer.Store.GetAsync<Ticket>("t0"));
        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 10), await reader.Store.GetAsync<TeamFigures>("billing"));
        var history = Assert.Single((object?[])(await _servers.Server.ExecuteAsync(default, "KEYS", "ticket:history:*"))!);
        Assert.Equal(-1L, await _servers.Server.ExecuteAsync(default, "TTL", $"{history}"));
    }

    [Fact]
    public async Task Health_names_the_missing_permission_if_a_build_cannot_run()
    {
        var rules = new RedisAccessRules("reports").Projects("ticket-row", "ticket");
        var user = await _servers.Redis.AddUserAsync(rules, word => word.Replace("+scan", "+ping", StringComparison.Ordinal));

        await using var reader = await StartAsync(redis => redis.AddSources().AddTicketRows(), user);

        await reader.UntilHealthAsync("records", HealthStatus.Degraded, "Failure records:", "may not run SCAN");
    }

    [Fact]
    public async Task Page_names_the_blocked_record_and_raises_no_alarm_for_an_unused_version()
    {
        await using var page = await PageHost.StartAsync(_servers.ConnectionString);
        await using var app = await StartAsync(redis => AsDesk(redis).AddHistories().AddFigures(version: 2)
            .AddTicketRows(_ => throw new FormatException("a bug")));
        await using (var old = await StartAsync(redis => AsDesk(redis).AddSources().AddFigures()))
        {
            await old.Store.Query(HelpDesk.AllFigures).ToPageAsync();
        }

        await app.Store.AppendAsync("t7", new TicketOpened("t7", "sales"), new TicketAssigned("t7", "ann"));

        await Eventually.HoldsAsync(async () =>
        {
            var state = await page.QueryAsync("overview", user: "ann");
            Assert.Matches("Event 2 of .*ticket:.*:t7.* cannot be applied", $"{state.GetProperty("instances")}");
            Assert.Contains("\"Unused\"", $"{state.GetProperty("streams")}", StringComparison.Ordinal);
            Assert.Matches("records:[^\"]+:Blocked", $"{state.GetProperty("findings")}");
            Assert.DoesNotContain("team-figures@v1", $"{state.GetProperty("findings")}", StringComparison.Ordinal);
        }, "the page shows the blocked record");

        static RedisCoordinationBuilder AsDesk(RedisCoordinationBuilder redis)
            => redis.Configure(options => options.ApplicationName = "Desk");
    }

    [Fact]
    public async Task Metrics_have_the_lag_of_a_running_version_but_not_that_of_an_unused_one()
    {
        // The gauges belong to the process, so no other test uses these versions.
        await using (var old = await StartAsync(redis => redis.AddSources().AddFigures(version: 71)))
        {
            await old.Store.Query(HelpDesk.AllFigures).ToPageAsync();
        }

        using var telemetry = new Telemetry();
        await using var app = await StartAsync(redis => redis.AddHistories().AddFigures(version: 72));
        await app.Store.OpenAsync(10);

        await Eventually.TrueAsync(() => HasLag("team-figures@v72"), "the lag is measured");
        Assert.False(HasLag("team-figures@v71"));

        bool HasLag(string group)
        {
            telemetry.Observe();
            return telemetry.With(group).Exists(measurement => measurement.Name == "redis.stream.lag");
        }
    }

    private static RedisCoordinationBuilder Project(RedisCoordinationBuilder redis) => redis.AddSources().AddFigures().AddTicketRows();

    private Task<TestHost> StartAsync(Action<RedisCoordinationBuilder> configure, string? user = null)
        => TestHost.StartAsync($"{_servers.ConnectionString},{user}", configure);
}
