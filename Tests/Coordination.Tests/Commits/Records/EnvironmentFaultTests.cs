using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests records in a process whose time zone has changed, or whose memory is short.</summary>
[Trait("Speed", "Fast")]
public sealed class EnvironmentFaultTests(RedisFixture redis) : TestHosts, IClassFixture<RedisFixture>
{
    private static readonly OrderedIndex<Visit, DateTime> s_byTime = new("by-time", visit => visit.At);

    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Write_repairs_the_score_of_a_local_time_from_another_time_zone()
    {
        await StartAsync(app => app.Record<Visit>(record => record.Index(s_byTime)));
        var at = new DateTime(2027, 1, 5, 12, 0, 0, DateTimeKind.Local);
        await Store.WriteAsync(tx => tx.Set("ann", new Visit(at, Count: 1)));

        // An instance that is one hour further east has stored this score.
        await redis.Redis.OnEachPrimaryAsync("ZADD", "index:visit:{default}:by-time", "XX", "INCR", "3600000", "ann");
        var query = Store.Query(s_byTime).From(at).Before(at.AddSeconds(1));
        Assert.Equal(0, await query.CountAsync());

        await Store.TransactAsync(async tx => tx.Set("ann", (await tx.GetAsync<Visit>("ann"))! with { Count = 2 }));

        Assert.Equal(1, await query.CountAsync());
    }

    [Fact]
    public async Task Lack_of_memory_is_not_reported_as_an_unreadable_record()
    {
        await StartAsync();
        await Store.WriteAsync(tx => tx.Set("ann", new Visit(DateTime.UnixEpoch, Count: 1)));
        var store = await StoreAsync();

        await Assert.ThrowsAsync<InsufficientMemoryException>(() => store.GetAsync<HugeVisit>("ann"));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    [RedisName("visit")]
    private sealed record Visit(DateTime At, int Count);

    [RedisName("visit")]
    private sealed record HugeVisit(DateTime At, int Count)
    {
        public int Count { get; } = Count == 1 ? throw new InsufficientMemoryException() : Count;
    }
}
