using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Projections;

/// <summary>The first host of each test writes the histories, and has no projection.</summary>
public abstract partial class ProjectionCases : TestHosts
{
    private static readonly UniqueIndex<Account, long> s_balance = new("balance", account => account.Balance);

    private readonly LogLines _log = new();

    [Fact]
    public async Task Rows_follow_events_of_several_types_in_the_order_of_each_history()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await StartReaderAsync();
        await Store.OpenAsync(20);

        await Task.WhenAll(DeskSteps.Ids(20).Select(async id =>
        {
            await Store.AppendAsync(id, new TicketAssigned(id, "bob"));
            await Store.AppendAsync(id, new TimeLogged(id, "sales", 7));
            await Store.AppendAsync(id, new TicketAssigned(id, id.EndsWith('1') ? "ann" : "eve"));
        }));

        await AssertExactAsync(reader, 20);
        Assert.Equal(["t1", "t11"], await reader.Store().TicketsOfAsync("ann"));
    }

    [Fact]
    public async Task First_read_of_a_late_projection_has_all_earlier_events()
    {
        await StartWriterAsync();
        await Store.OpenAsync(120);
        await Store.TransactAsync(tx => tx.AppendAsync<Survey>("s1", new SurveyAnswered("sales", 4)));

        var reader = await StartAsync(redis => redis.AddSources().AddFigures());

        Assert.Equal(new TeamFigures(Opened: 24, Minutes: 240, Stars: 4), await UntilReadableAsync(reader, "sales"));
        Assert.Equal(5, (await reader.Store().Query(HelpDesk.AllFigures).ToPageAsync()).Items.Count);
    }

    [Fact]
    public async Task History_longer_than_one_round_is_applied_completely()
    {
        await StartWriterAsync();
        await Store.OpenAsync(1);
        for (var part = 0; part < 3; part++)
        {
            await Store.AppendAsync("t0", [.. Enumerable.Range(0, 400).Select(n => new TimeLogged("t0", HelpDesk.Teams[n % 5], n))]);
        }

        await AssertExactAsync(await StartReaderAsync(), 1);
    }

    [Fact]
    public async Task Caller_reads_its_own_write_after_catching_up_while_the_group_is_paused()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await GroupsOf(reader).PauseAsync("ticket:changes", "team-figures@v1");
        await Store.OpenAsync(1);

        await reader.Store().CatchUpAsync<Ticket>("t0");
        await reader.Store().CatchUpAsync<Ticket>("t0");

        var expected = new TeamFigures(Opened: 1, Minutes: 10);
        Assert.Equal(expected, await reader.Store().GetAsync<TeamFigures>("billing"));
        Assert.Equal(expected, await reader.Store().TransactAsync(tx => tx.GetAsync<TeamFigures>("billing")));
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.CatchUpAsync<Ticket>("t0"));
    }

    [Fact]
    public async Task Application_can_neither_set_nor_delete_a_row()
    {
        var store = await StoreAsync(redis => redis.AddSources().AddFigures());

        var set = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Set("sales", new TeamFigures())));
        await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Delete<TeamFigures>("sales")));
        Assert.Contains("is a projection", set.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Function_gets_the_headers_and_can_skip_an_event_or_delete_its_row()
    {
        await StartAsync(redis => redis.AddHistories().AddHeaderSource<UserHeader>());
        var reader = await StartAsync(redis => redis.AddSources().Record<Account>(record => record
            .Index(s_balance)
            .Projects<Ticket>(new Account(0), ticket => ticket
                .On<TimeLogged>(e => e.Event.Minutes < 0 ? null : e.Headers["user"], (row, e) => new Account(row.Balance + e.Event.Minutes))
                .On<TicketAssigned>(e => e.Headers["user"], (_, _) => null))));
        await UntilBuiltAsync(reader);

        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new TimeLogged("t0", "sales", 5), new TimeLogged("t0", "sales", -1));
        await reader.Store().CatchUpAsync<Ticket>("t0");
        Assert.Equal(KeyValuePair.Create("zoe", new Account(5)), await reader.Store().FindAsync(s_balance, 5L));

        await Store.AppendAsync("t0", new TicketAssigned("t0", "ann"));
        await reader.Store().CatchUpAsync<Ticket>("t0");
        Assert.Null(await reader.Store().GetAsync<Account>("zoe"));
    }

    [Fact]
    public async Task Failing_event_blocks_only_its_record_until_a_fix_is_deployed()
    {
        await StartWriterAsync();
        var faulty = await StartReaderAsync(onAssigned: FailForAnn);
        await Store.OpenAsync(10);

        foreach (var id in DeskSteps.Ids(10))
        {
            string[] agents = ["eve", id == "t1" ? "ann" : "eve", "bob"];
            await Store.AppendAsync(id, [.. agents.Select(agent => new TicketAssigned(id, agent))]);
        }

        await SoonAsync(async () =>
        {
            Assert.Equal(9, (await faulty.Store().TicketsOfAsync("bob")).Count);
            Assert.Equal(["t1"], await faulty.Store().TicketsOfAsync("eve"));
            Assert.Equal(HealthStatus.Degraded, (await faulty.CheckRecordsAsync()).Status);
            var blocking = Assert.Single(Assert.Single(await StatusesOfAsync(faulty)).BlockingRecords);
            Assert.Equal("t1", blocking.Id);
            Assert.Matches("^Event 4 of 'ticket:.*:t1' .*TicketAssigned has thrown FormatException: a bug", blocking.Reason);
        });
        await Assert.ThrowsAsync<InvalidDataException>(() => faulty.Store().CatchUpAsync<Ticket>("t1"));
        await faulty.StopAsync();

        var mended = await StartReaderAsync();
        await AssertExactAsync(mended, 10);
        Assert.Equal(HealthStatus.Healthy, await CheckHealthAsync(mended));
        Assert.Equal(0, (await GroupsOf(mended).DescribeAsync("ticket:changes", "ticket-row@v1"))!.DeadLetters);
    }

    [Fact]
    public async Task Event_of_a_newer_release_raises_an_alarm_only_if_no_instance_applies_it()
    {
        await StartAsync(redis => redis.AddHistories().ConfigureEvent<TicketAssigned>(options => options.Version = 2));
        var old = await StartReaderAsync();
        await Store.OpenAsync(1);

        await Store.AppendAsync("t0", new TicketAssigned("t0", "ann"));
        await Assert.ThrowsAsync<InvalidDataException>(() => old.Store().CatchUpAsync<Ticket>("t0"));

        Assert.Equal(HealthStatus.Healthy, await CheckHealthAsync(old));
        Assert.Empty(Warnings);
        await PassAsync(TimeSpan.FromSeconds(30));
        Assert.Equal(HealthStatus.Degraded, await CheckHealthAsync(old));

        await StartAsync(redis => redis.AddSources().AddTicketRows().ConfigureEvent<TicketAssigned>(options => options.Version = 2));
        await AssertExactAsync(old, 1);
    }

    [Fact]
    public async Task Build_finishes_only_after_all_its_blocked_records_have_been_applied()
    {
        // The status lists only 100 of them.
        const int Tickets = 110;
        await StartWriterAsync();
        await Store.OpenAsync(Tickets);
        await Task.WhenAll(DeskSteps.Ids(Tickets).Select(id => Store.AppendAsync(id, new TicketAssigned(id, "ann"))));

        var faulty = await StartAsync(redis => redis.AddSources().AddTicketRows(FailForAnn));
        await CheckAsync(faulty);

        var status = Assert.Single(await StatusesOfAsync(faulty));
        Assert.Equal((MigrationState.Blocked, 100), (status.State, status.BlockingRecords.Count));
        Assert.InRange(status.CheckedRecords, Tickets, 2 * Tickets);
        await faulty.StopAsync();

        var mended = await StartReaderAsync();
        Assert.Equal(Tickets, (await mended.Store().TicketsOfAsync("ann")).Count);
    }

    [Fact]
    public async Task Two_versions_stay_exact_side_by_side()
    {
        await StartWriterAsync();
        var old = await StartReaderAsync();
        await Store.OpenAsync(10);

        var next = await StartReaderAsync(version: 2);
        await Store.AppendAsync("t3", new TimeLogged("t3", "sales", 7));

        await AssertExactAsync(old, 10);
        await AssertExactAsync(next, 10, version: 2);
    }

    [Fact]
    public async Task Unused_version_raises_no_alarm_and_is_deleted_after_an_hour()
    {
        await StartWriterAsync();
        var old = await StartReaderAsync();
        var next = await StartReaderAsync(version: 2);
        await Store.OpenAsync(10);
        await AssertExactAsync(old, 10);
        await old.StopAsync();
        await UntilConsumersAsync(next, 0);
        await Store.AppendAsync("t3", new TimeLogged("t3", "sales", 7));

        await CheckAsync(next);
        await PassAsync(TimeSpan.FromMinutes(59));
        await CheckAsync(next);
        Assert.Equal(ConsumerGroupState.Unused, (await DescribeFiguresAsync(next))!.State);
        Assert.NotEmpty(await FindKeysAsync("team-figures@v1"));

        await PassAsync(TimeSpan.FromMinutes(1));
        await CheckAsync(next);
        Assert.Null(await DescribeFiguresAsync(next));
        Assert.Empty(await FindKeysAsync("team-figures@v1"));
        Assert.Empty(Warnings);

        await AssertExactAsync(await StartReaderAsync(), 10);
    }

    [Fact]
    public async Task Changed_declaration_without_a_new_version_is_refused_until_a_rebuild()
    {
        await StartWriterAsync();
        var old = await StartReaderAsync();
        var changed = await StartAsync(redis => redis
            .Configure(options => options.ReleaseCheckOnlyWarns = true)
            .AddSources().Partition("teams", 4).Record<TeamFigures>(record => record
                .Index(HelpDesk.AllFigures)
                .Projects<Ticket>(new TeamFigures(), ticket => ticket
                    .On<TicketOpened>(e => e.Event.Team, (_, _) => new TeamFigures(Stars: 5)))));
        Assert.Equal(HealthStatus.Degraded, await CheckHealthAsync(changed));
        await Store.OpenAsync(10);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => changed.Store().GetAsync<TeamFigures>("sales"));
        Assert.Contains("Add .Version(2) to Record<TeamFigures>", refusal.Message, StringComparison.Ordinal);
        await AssertExactAsync(old, 10);

        await ProjectionsOf(changed).RebuildAsync<TeamFigures>();
        Assert.Equal(new TeamFigures(Stars: 5), await UntilReadableAsync(changed, "sales"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => old.Store().GetAsync<TeamFigures>("sales"));
    }

    [Fact]
    public async Task Other_instance_never_reads_empty_or_partial_rows_during_rebuilds()
    {
        await StartWriterAsync();
        var builder = await StartReaderAsync();
        var reader = await StartReaderAsync();
        await Store.OpenAsync(50);
        await AssertExactAsync(reader, 50);
        var expected = new TeamFigures(Opened: 10, Minutes: 100);

        var rebuilding = Task.Run(async () =>
        {
            for (var round = 0; round < 5; round++)
            {
                await ProjectionsOf(builder).RebuildAsync<TeamFigures>();
                await UntilBuiltAsync(builder);
            }
        });
        await Task.WhenAll(
            ReadAllTheTimeAsync(async store => [await store.GetAsync<TeamFigures>("sales")], count: 1),
            ReadAllTheTimeAsync(async store => [await store.TransactAsync(tx => tx.GetAsync<TeamFigures>("sales"))], count: 1),
            ReadAllTheTimeAsync(
                async store => [.. await store.Query(HelpDesk.AllFigures).Select(row => row.Value).ToListAsync()], count: 5),
            rebuilding);

        async Task ReadAllTheTimeAsync(Func<IRedisStore, Task<TeamFigures?[]>> readAsync, int count)
        {
            while (!rebuilding.IsCompleted)
            {
                await Task.Yield();
                var reading = readAsync(reader.Store());
                if (await Record.ExceptionAsync(() => reading) is not ProjectionNotReadyException)
                {
                    Assert.Equal(Enumerable.Repeat(expected, count), await reading);
                }
            }
        }
    }

    [Fact]
    public async Task Worker_that_stalls_during_a_rebuild_changes_nothing()
    {
        var stalled = new CommitGate();
        var scanning = new CommitGate();
        await StartWriterAsync();
        var builder = await StartAsync(redis => redis.AddSources().AddFigures().Services.InterceptCommits(scanning.CommitAsync));
        await UntilBuiltAsync(builder);
        var worker = await StartAsync(redis => redis.AddSources().AddFigures().Services.InterceptCommits(stalled.CommitAsync));
        await Store.OpenAsync(1);
        await Store.AppendAsync("t0", [.. HelpDesk.Teams.Select(team => new TimeLogged("t0", team, 1))]);
        await SoonAsync(async () => await (await Store.ReplayAsync(1)).AssertFiguresAsync(builder.Store()));
        await SoonAsync(async () => Assert.Equal(ConsumerGroupState.UpToDate, (await DescribeFiguresAsync(builder))!.State));
        await GroupsOf(builder).PauseAsync("ticket:changes", "team-figures@v1");

        // The worker reads the new events. It continues when the rebuild has deleted all rows, and has not yet applied this history.
        stalled.Close();
        scanning.Close();
        await Store.AppendAsync("t0", [.. HelpDesk.Teams.Select(team => new TimeLogged("t0", team, 100))]);
        var catchingUp = worker.Store().CatchUpAsync<Ticket>("t0");
        await stalled.UntilHeldAsync("t0");
        await ProjectionsOf(builder).RebuildAsync<TeamFigures>();
        await Eventually.TrueAsync(
            async () => await StatusesOfAsync(builder) is [{ Cause: "scan" }],
            "the scan has begun");
        stalled.Open();
        await catchingUp;
        scanning.Open();

        await UntilBuiltAsync(builder);
        await (await Store.ReplayAsync(1)).AssertFiguresAsync(builder.Store());
    }

    [Fact]
    public async Task Projection_whose_group_was_deleted_is_built_again()
    {
        await StartWriterAsync();
        var first = await StartReaderAsync();
        await first.StopAsync();
        await Store.OpenAsync(10);

        await GroupsOf(first).DeleteAsync("ticket:changes", "team-figures@v1");

        var second = await StartReaderAsync();
        await AssertExactAsync(second, 10);
    }

    [Fact]
    public async Task Projection_can_be_deleted_once_no_instance_declares_it()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await Store.OpenAsync(10);
        await AssertExactAsync(reader, 10);
        await Assert.ThrowsAsync<InvalidOperationException>(() => ProjectionsOf(reader).DeleteAsync("team-figures"));
        await UntilConsumersAsync(reader, 1);
        await Assert.ThrowsAsync<InvalidOperationException>(() => Get<IProjections>().DeleteAsync("team-figures"));
        await reader.StopAsync();
        await UntilConsumersAsync(reader, 0);

        var later = await StartAsync();
        await Assert.ThrowsAsync<ArgumentException>(() => ProjectionsOf(later).DeleteAsync("team-figures@v1"));
        Assert.True(await ProjectionsOf(later).DeleteAsync("team-figures"));

        Assert.Empty(await FindKeysAsync("team-figures@v1"));
        Assert.Equal(["ticket-row@v1"], (await GroupsOf(later).ListAsync()).Select(group => group.Group));
        Assert.False(await ProjectionsOf(later).DeleteAsync("team-figures"));
    }

    [Fact]
    public async Task Start_fails_if_a_projection_expects_an_event_that_its_source_cannot_have()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis.AddHistories().Record<Account>(
            record => record.Projects<Ticket>(new Account(0), ticket => ticket.On<SurveyAnswered>((row, _) => row)))));

        Assert.Contains("no fold for that event", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>Runs assertions once the projections have had the time to follow.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    /// <summary>Moves the clock of all hosts.</summary>
    protected abstract Task PassAsync(TimeSpan period);

    /// <summary>Returns keys that belong to a version of a projection.</summary>
    protected abstract Task<IReadOnlyList<string>> FindKeysAsync(string version);

    /// <summary>Lets the hour of all deleted histories pass.</summary>
    protected abstract Task ExpireDeletedHistoriesAsync();

    private IEnumerable<string> Warnings => _log.Lines.Where(line => line.Level >= LogLevel.Warning).Select(line => line.Text)
        .Where(text => text.Contains("@v", StringComparison.Ordinal));

    private static void FailForAnn(TicketAssigned assigned)
    {
        if (assigned.Agent == "ann")
        {
            throw new FormatException("a bug");
        }
    }

    private static IProjections ProjectionsOf(IHost host) => host.Services.GetRequiredService<IProjections>();

    private static IConsumerGroups GroupsOf(IHost host) => host.Services.GetRequiredService<IConsumerGroups>();

    private static Task<ConsumerGroupStatus?> DescribeFiguresAsync(IHost host)
        => GroupsOf(host).DescribeAsync("ticket:changes", "team-figures@v1");

    private static Task<IReadOnlyList<MigrationStatus>> StatusesOfAsync(IHost host)
        => host.Services.GetRequiredService<IRecordMigrations>().ListAsync();

    /// <summary>Does the work of the timer that checks the projections.</summary>
    private static Task CheckAsync(IHost host) => host.Services.Deployment().Projections.CheckAsync(default);

    private static async Task<HealthStatus> CheckHealthAsync(IHost host)
    {
        await CheckAsync(host);
        return (await host.CheckRecordsAsync()).Status;
    }

    private static Task UntilBuiltAsync(IHost host)
        => Eventually.HoldsAsync(async () => Assert.Empty(await StatusesOfAsync(host)), "the projections have been built");

    /// <summary>Returns the result of the first read that is not refused.</summary>
    private static async Task<TeamFigures?> UntilReadableAsync(IHost host, string team)
    {
        TeamFigures? row = null;
        await Eventually.HoldsAsync(async () => row = await host.Store().GetAsync<TeamFigures>(team), "the rows are readable");
        return row;
    }

    private Task UntilConsumersAsync(IHost host, int count)
        => SoonAsync(async () => Assert.Equal(count, (await DescribeFiguresAsync(host))!.Consumers));

    private Task<IHost> StartWriterAsync() => StartAsync(redis => redis.AddHistories());

    private Task<IHost> StartReaderAsync(int version = 1, Action<TicketAssigned>? onAssigned = null)
        => StartBuiltAsync(redis => redis.AddSources().AddFigures(version).AddTicketRows(onAssigned));

    /// <summary>Starts a host whose log has the <see cref="Warnings"/>, and waits until its projections are built.</summary>
    private async Task<IHost> StartBuiltAsync(Action<RedisCoordinationBuilder> configure)
    {
        var host = await StartAsync(redis =>
        {
            configure(redis);
            redis.Services.AddSingleton<ILoggerProvider>(_log);
        });
        await UntilBuiltAsync(host);
        return host;
    }

    private async Task AssertExactAsync(IHost reader, int tickets, int version = 1)
    {
        var replayed = await Store.ReplayAsync(tickets);
        await SoonAsync(() => replayed.AssertAsync(reader.Store(), version));
    }

    private sealed class UserHeader : IHeaderSource
    {
        public void AddHeaders(IDictionary<string, string> headers) => headers["user"] = "zoe";
    }
}
