using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Projections;

// Tests the rows of deleted records.
public abstract partial class ProjectionCases
{
    [Fact]
    public async Task Deletion_removes_the_own_row_and_a_rebuild_removes_the_rest()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await Store.OpenAsync(10);
        await Store.AppendAsync("t0", new TicketAssigned("t0", "ann"));
        await AssertExactAsync(reader, 10);

        await Store.DeleteAsync("t0");

        await SoonAsync(async () => await (await Store.ReplayAsync(10)).AssertTicketRowsAsync(reader.Store()));
        Assert.Equal(2, (await reader.Store().GetAsync<TeamFigures>("billing"))!.Opened);
        await ProjectionsOf(reader).RebuildAsync<TeamFigures>();
        Assert.Equal(1, (await UntilReadableAsync(reader, "billing"))!.Opened);
    }

    [Fact]
    public async Task Events_count_once_if_their_record_is_deleted_with_them_or_just_after()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await StartReaderAsync();
        await Store.AppendAsync("t20", new TicketOpened("t20", "sales"));

        await Task.WhenAll(DeskSteps.Ids(20).Select(id => LiveOnceAsync(id, minutes: 10)));
        await AppendAndDeleteAsync("t20", new TimeLogged("t20", "sales", 10));
        await AppendAndDeleteAsync("t21", new TicketOpened("t21", "sales"), new TimeLogged("t21", "sales", 10));

        await UntilIdleAsync(reader);
        Assert.Equal(new TeamFigures(Opened: 22, Minutes: 220), await reader.Store().GetAsync<TeamFigures>("sales"));
        await SoonAsync(async () => await (await Store.ReplayAsync(22)).AssertTicketRowsAsync(reader.Store()));
        Assert.Empty(Warnings);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Histories_of_one_id_count_once_and_in_their_order(bool catchesUp)
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        var journal = await StartBuiltAsync(redis => redis.AddSources().Record<Journal>(record => record
            .Projects<Ticket>(new Journal(""), ticket => ticket
                .On<TimeLogged>(e => e.RecordId, (row, e) => new Journal($"{row.Text}{e.Version}:{e.Event.Minutes} ")))));
        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new TimeLogged("t0", "sales", 1), new TicketAssigned("t0", "ann"));
        await journal.Store().CatchUpAsync<Ticket>("t0");
        await GroupsOf(journal).PauseAsync("ticket:changes", "journal@v1");

        await AppendAndDeleteAsync("t0", new TimeLogged("t0", "sales", 2));
        await LiveOnceAsync("t0", minutes: 3);
        await LiveOnceAsync("t0", minutes: 4);
        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new TimeLogged("t0", "sales", 5));

        var expected = new Journal("2:1 4:2 2:3 2:4 2:5 ");
        if (catchesUp)
        {
            await journal.Store().CatchUpAsync<Ticket>("t0");
            Assert.Equal(expected, await journal.Store().GetAsync<Journal>("t0"));
        }

        await GroupsOf(journal).ResumeAsync("ticket:changes", "journal@v1");
        await UntilIdleAsync(journal, "journal@v1");
        Assert.Equal(expected, await journal.Store().GetAsync<Journal>("t0"));
        await SoonAsync(async () => await (await Store.ReplayAsync(1)).AssertTicketRowsAsync(reader.Store()));
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Many_deleted_histories_of_one_id_count_in_their_order_and_wait_behind_one_that_fails()
    {
        var isMended = false;
        await StartWriterAsync();
        var reader = await StartBuiltAsync(redis => redis.AddSources().Partition("teams", 4).Record<Journal>(record => record
            .Projects<Ticket>(new Journal(""), ticket => ticket
                .OnEach<TimeLogged>(_ => HelpDesk.Teams, (row, _, e) => Note(row, e.Event)))));
        await GroupsOf(reader).PauseAsync("ticket:changes", "journal@v1");
        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new TimeLogged("t0", "sales", 0));
        await reader.Store().CatchUpAsync<Ticket>("t0");
        await AppendAndDeleteAsync("t0", new TimeLogged("t0", "sales", 1));
        for (var minutes = 2; minutes < 30; minutes++)
        {
            // Two histories exceed their share of a round's bytes.
            var team = minutes is 5 or 25 ? new string('x', 100_000) : "sales";
            await AppendAndDeleteAsync("t0", new TicketOpened("t0", "sales"), new TimeLogged("t0", team, minutes));
        }

        await Assert.ThrowsAsync<InvalidDataException>(() => reader.Store().CatchUpAsync<Ticket>("t0"));
        await AssertJournalsAsync(count: 20);

        isMended = true;
        await reader.Store().CatchUpAsync<Ticket>("t0");
        await AssertJournalsAsync(count: 30);
        Assert.Empty(await StatusesOfAsync(reader));

        Journal Note(Journal row, TimeLogged logged)
            => logged.Minutes == 20 && !isMended ? throw new FormatException() : new Journal($"{row.Text}{logged.Minutes} ");

        async Task AssertJournalsAsync(int count)
        {
            var expected = new Journal(string.Concat(Enumerable.Range(0, count).Select(minutes => $"{minutes} ")));
            foreach (var team in HelpDesk.Teams)
            {
                Assert.Equal(expected, await reader.Store().GetAsync<Journal>(team));
            }
        }
    }

    [Fact]
    public async Task New_history_keeps_its_events_when_the_deleted_one_expires()
    {
        await StartWriterAsync();
        await StartReaderAsync();
        await LiveOnceAsync("t0", minutes: 10);
        await Store.AppendAsync("t0", new TicketOpened("t0", "legal"));

        await ExpireDeletedHistoriesAsync();

        Assert.Equal(new TicketOpened("t0", "legal"), Assert.Single(await Store.ReadHistoryAsync<Ticket>("t0").ToListAsync()).Event);
    }

    [Fact]
    public async Task Rebuild_lacks_a_history_that_was_deleted_just_before_it()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await GroupsOf(reader).PauseAsync("ticket:changes", "team-figures@v1");
        await LiveOnceAsync("t0", minutes: 10);
        await LiveOnceAsync("t1", minutes: 20);
        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"));

        await ProjectionsOf(reader).RebuildAsync<TeamFigures>();
        await UntilBuiltAsync(reader);
        await LiveOnceAsync("t1", minutes: 5);
        await GroupsOf(reader).ResumeAsync("ticket:changes", "team-figures@v1");

        await UntilIdleAsync(reader);
        Assert.Equal(new TeamFigures(Opened: 2, Minutes: 5), await reader.Store().GetAsync<TeamFigures>("sales"));
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 3)]
    public async Task Projection_that_comes_after_the_hour_warns(bool beginsAgain, int reported)
    {
        await StartWriterAsync();
        var first = await StartReaderAsync();
        await Store.OpenAsync(1);
        await AssertExactAsync(first, 1);
        await first.StopAsync();
        await AppendAndDeleteAsync("t0", new TimeLogged("t0", "billing", 30));
        await ExpireDeletedHistoriesAsync();
        if (beginsAgain)
        {
            await Store.AppendAsync("t0", new TicketOpened("t0", "legal"));
        }

        var second = await StartReaderAsync();

        await UntilIdleAsync(second);
        await SoonAsync(async () => await (await Store.ReplayAsync(1)).AssertTicketRowsAsync(second.Store()));
        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 10), await second.Store().GetAsync<TeamFigures>("billing"));
        Assert.Contains($"had applied its last {reported} events", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Deleted_history_that_fails_loses_its_own_row_and_waits_an_hour_for_a_fix(bool expires)
    {
        var isMended = false;
        await StartWriterAsync();
        var reader = await StartBuiltAsync(redis => redis.AddSources().Record<Account>(record => record
            .Projects<Ticket>(new Account(0), ticket => ticket
                .On<TicketOpened>((row, _) => row)
                .On<TimeLogged>(_ => "all", (row, e) => new Account(row.Balance + (isMended ? e.Event.Minutes : throw new FormatException()))))));
        await Store.OpenAsync(1);
        await Assert.ThrowsAsync<InvalidDataException>(() => reader.Store().CatchUpAsync<Ticket>("t0"));
        Assert.NotNull(await reader.Store().GetAsync<Account>("t0"));

        await Store.DeleteAsync("t0");
        await UntilIdleAsync(reader, "account@v1");
        Assert.Null(await reader.Store().GetAsync<Account>("t0"));
        Assert.Equal("t0", Assert.Single(Assert.Single(await StatusesOfAsync(reader)).BlockingRecords).Id);

        isMended = !expires;
        await (expires ? ExpireDeletedHistoriesAsync() : Task.CompletedTask);
        await CheckAsync(reader);

        Assert.Empty(await StatusesOfAsync(reader));
        Assert.Equal(expires ? null : new Account(10), await reader.Store().GetAsync<Account>("all"));
        Assert.Equal(expires, Warnings.Any(text => text.Contains("had applied its last 1 events", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task No_event_counts_twice_after_an_instance_of_version_0_2_has_passed_a_deletion()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await Store.OpenAsync(1);
        await UntilIdleAsync(reader);
        await GroupsOf(reader).PauseAsync("ticket:changes", "team-figures@v1");
        await AppendAndDeleteAsync("t0", new TimeLogged("t0", "billing", 30));

        await StorePositionAsync(reader, _ => new HistoryPosition(Count: 2));
        await GroupsOf(reader).ResumeAsync("ticket:changes", "team-figures@v1");

        await UntilIdleAsync(reader);
        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 10), await reader.Store().GetAsync<TeamFigures>("billing"));
        Assert.Contains("had applied its last 1 events", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Position_of_version_0_2_continues_in_its_deleted_history()
    {
        await StartWriterAsync();
        var reader = await StartReaderAsync();
        await Store.OpenAsync(1);
        await UntilIdleAsync(reader);
        await StorePositionAsync(reader, position => position with { LastDeletion = null });

        await AppendAndDeleteAsync("t0", new TimeLogged("t0", "billing", 30));

        await UntilIdleAsync(reader);
        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 40), await reader.Store().GetAsync<TeamFigures>("billing"));
    }

    [Fact]
    public async Task Catching_up_ends_although_its_id_is_deleted_and_begun_all_the_time()
    {
        var isBusy = false;
        await StartWriterAsync();
        var reader = await StartBuiltAsync(redis => redis.AddSources().AddFigures().Services.InterceptCommits(CommitAsync));
        await GroupsOf(reader).PauseAsync("ticket:changes", "team-figures@v1");
        await LiveOnceAsync("t0", minutes: 100);

        isBusy = true;
        await reader.Store().CatchUpAsync<Ticket>("t0").WaitAsync(Eventually.DefaultBound);
        isBusy = false;

        Assert.Equal(100, (await reader.Store().GetAsync<TeamFigures>("sales"))!.Minutes);

        async Task<CommitOutcome> CommitAsync(Commit commit, IStorage storage)
        {
            if (isBusy && commit.Writes.Keys.Any(address => address.Key.Contains("#ticket:", StringComparison.Ordinal)))
            {
                await LiveOnceAsync("t0", minutes: 0);
            }

            return await storage.CommitAsync(commit);
        }
    }

    [Fact]
    public async Task Catching_up_ends_although_the_deleted_histories_expire_meanwhile()
    {
        var expires = false;
        await StartWriterAsync();
        var reader = await StartBuiltAsync(redis => redis.AddSources().AddFigures().Services.InterceptCommits(CommitAsync));
        await GroupsOf(reader).PauseAsync("ticket:changes", "team-figures@v1");
        await LiveOnceAsync("t0", minutes: 1);
        await LiveOnceAsync("t0", minutes: 2);
        await Store.AppendAsync("t0", new TicketOpened("t0", "legal"));

        expires = true;
        await reader.Store().CatchUpAsync<Ticket>("t0").WaitAsync(Eventually.DefaultBound);

        Assert.Null(await reader.Store().GetAsync<TeamFigures>("sales"));
        Assert.Equal(new TeamFigures(Opened: 1), await reader.Store().GetAsync<TeamFigures>("legal"));

        async Task<CommitOutcome> CommitAsync(Commit commit, IStorage storage)
        {
            if (expires && commit.Reads.Keys.Any(address => address.Key.Contains("ticket:history:", StringComparison.Ordinal)))
            {
                expires = false;
                await ExpireDeletedHistoriesAsync();
            }

            return await storage.CommitAsync(commit);
        }
    }

    [Fact]
    public async Task History_is_kept_only_while_a_projection_with_shared_rows_exists()
    {
        await StartWriterAsync();
        await StartBuiltAsync(redis => redis.AddSources().AddTicketRows());
        Assert.False(await IsKeptAsync("t0"));

        var figures = await StartBuiltAsync(redis => redis.AddSources().AddFigures());
        Assert.True(await IsKeptAsync("t1"));

        await figures.StopAsync();
        await UntilConsumersAsync(figures, 0);
        await ProjectionsOf(await StartAsync()).DeleteAsync("team-figures");
        Assert.False(await IsKeptAsync("t2"));

        async Task<bool> IsKeptAsync(string id)
        {
            await LiveOnceAsync(id, minutes: 1);
            var store = (RedisStore)Store;
            var name = await store.Storage.ReadAsync(HistoryChange.Of(id).LastDeletionKeyIn(store.Records.Of<Ticket>()), default);
            return name.Value is not null;
        }
    }

    [Fact]
    public async Task Start_fails_if_two_sources_would_delete_one_row()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis.AddHistories()
            .Record<TeamFigures>(record => record
                .Projects<Ticket>(new TeamFigures(), ticket => ticket.On<TicketOpened>((row, _) => row))
                .Projects<Survey>(new TeamFigures(), survey => survey.On<SurveyAnswered>((row, _) => row)))));

        Assert.Matches("both 'survey' and 'ticket'.* but one, pass 'e => e.RecordId'.* deletes nothing", refusal.Message);
    }

    [Fact]
    public async Task Deleting_the_second_source_of_a_row_keeps_the_whole_row()
    {
        var host = await StartBuiltAsync(redis => redis.AddHistories().Record<TeamFigures>(record => record
            .Projects<Ticket>(new TeamFigures(), ticket => ticket
                .On<TicketOpened>((row, _) => row with { Opened = 1 })
                .On<TimeLogged>((row, e) => row with { Minutes = row.Minutes + e.Event.Minutes }))
            .Projects<Survey>(new TeamFigures(), survey => survey
                .On<SurveyAnswered>(e => e.RecordId, (row, e) => row with { Stars = e.Event.Stars }))));
        await Store.OpenAsync(1);
        await Store.TransactAsync(tx => tx.AppendAsync<Survey>("t0", new SurveyAnswered("sales", 4)));

        await Store.WriteAsync(tx => tx.Delete<Survey>("t0"));
        await Store.CatchUpAsync<Survey>("t0");
        await Store.AppendAsync("t0", new TimeLogged("t0", "sales", 5));
        await Store.CatchUpAsync<Ticket>("t0");

        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 15, Stars: 4), await Store.GetAsync<TeamFigures>("t0"));
        await ProjectionsOf(host).RebuildAsync<TeamFigures>();
        Assert.Equal(new TeamFigures(Opened: 1, Minutes: 15), await UntilReadableAsync(host, "t0"));
    }

    /// <summary>Replaces the position of the figures in the ticket t0.</summary>
    private static Task StorePositionAsync(IHost reader, Func<HistoryPosition, HistoryPosition> change)
    {
        var store = (RedisStore)reader.Store();
        var key = new ProjectionKeys(store.Records.Of<TeamFigures>()).PositionOf(store.Records.Of<Ticket>(), HistoryChange.Of("t0"));
        return store.RunSystemAsync(WriteAsync, options: null, default);

        async Task WriteAsync(Transaction tx)
        {
            var position = ProjectionJson.Parse<HistoryPosition>(await tx.ReadStoredAsync(key))!;
            tx.Write(key, ProjectionJson.ToBytes(change(position)));
        }
    }

    /// <summary>Begins a history with two events for the team sales, and deletes it in the next call.</summary>
    private async Task LiveOnceAsync(string id, int minutes)
    {
        await Store.AppendAsync(id, new TicketOpened(id, "sales"), new TimeLogged(id, "sales", minutes));
        await Store.DeleteAsync(id);
    }

    private Task AppendAndDeleteAsync(string id, params object[] events) => Store.TransactAsync(async tx =>
    {
        await Task.WhenAll(events.Select(happened => tx.AppendAsync<Ticket>(id, happened)));
        tx.Delete<Ticket>(id);
    });

    private Task UntilIdleAsync(IHost host, string group = "team-figures@v1") => SoonAsync(async () =>
    {
        var status = await GroupsOf(host).DescribeAsync("ticket:changes", group);
        Assert.Equal((0, 0), (status!.Lag, status.Pending));
    });

    [RedisName("journal")]
    public sealed record Journal(string Text);
}
