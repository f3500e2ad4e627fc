namespace AspireRedis.Coordination.Tests.Commits.Records;

// Tests rows that start with an event, and rows with typed ids.
public abstract partial class QueryCases
{
    [Fact]
    public async Task Row_starts_with_its_event_and_skips_other_events_while_it_does_not_exist()
    {
        var all = new OrderedIndex<Log>("all");
        await StartAsync(redis => DeclareHistory(redis).Partition("rows", 2).Record<Log>(record => record
            .Index(all)
            .Projects<Course>(course => course
                .StartsWith<Planned>(e => new Log($"start{e.Version}"))
                .On<Planned>((log, e) => e.Event.Teacher is null ? null : new Log($"{log.Text} again{e.Version}"))
                .On<Audited>((log, e) => new Log($"{log.Text} {e.Event.Note}")))));
        var planned = new Planned(new TeacherId(s_guid));

        await AppendAsync("a", new Audited("early"), planned, new Audited("x"), planned);
        await AppendAsync("b", planned, new Planned(null), new Audited("late"));
        await AppendAsync("c", planned, new Planned(null), planned);
        await AppendAsync("d", planned);
        await Store.WriteAsync(tx => tx.Delete<Course>("d"));
        await Store.CatchUpAsync<Course>("d");

        Assert.Equal([new Log("start2 x again4"), null, new Log("start3"), null], await Store.GetManyAsync<Log>(["a", "b", "c", "d"]));
        Assert.Equal(2, await Store.Query(all).CountAsync());
    }

    [Fact]
    public async Task Typed_id_selects_a_shared_row()
    {
        await StartAsync(redis => DeclareHistory(redis).Record<Log>(record => record.Projects<Course>(new Log(""), course => course
            .On<Planned>(e => e.Event.Teacher is { } teacher ? teacher : (RecordId?)null, (log, e) => new Log(log.Text + e.RecordId))
            .On<Audited>(e => new RoomId(e.Event.Note), (log, e) => new Log(log.Text + e.RecordId)))));

        await AppendAsync(1, new Planned(new TeacherId(s_guid)), new Planned(null));
        await AppendAsync(2, new Planned(new TeacherId(s_guid)), new Audited("hall"));

        Assert.Equal([new Log("12"), new Log("2")], await Store.GetManyAsync<Log>([GuidText, "hall"]));
    }

    private static RedisCoordinationBuilder DeclareHistory(RedisCoordinationBuilder redis) => redis.Record<Course>(record => record
        .StartsWith<Planned>(_ => new Course(0))
        .StartsWith<Audited>(_ => new Course(0))
        .Fold<Planned>((course, _) => course)
        .Fold<Audited>((course, _) => course));

    private async Task AppendAsync(RecordId id, params object[] events)
    {
        await Store.TransactAsync(tx => Task.WhenAll(events.Select(happened => tx.AppendAsync<Course>(id, happened))));

        // The read waits for the first build.
        await Store.GetAsync<Log>(id);
        await Store.CatchUpAsync<Course>(id);
    }

    [RedisName("log")]
    public sealed record Log(string Text);
}
