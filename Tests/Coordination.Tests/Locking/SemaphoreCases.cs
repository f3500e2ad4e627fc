using System.Collections.Concurrent;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Locking;

public abstract class SemaphoreCases(IRedisFixture redis)
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromSeconds(60), WaitTimeout = TimeSpan.FromSeconds(120) };
    private static readonly LeaseOptions s_once = s_long with { WaitTimeout = TimeSpan.Zero };

    [Fact]
    public async Task Semaphore_admits_one_holder_per_permit_and_numbers_the_permits_uniquely()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var leases = new List<ILease>();
        foreach (var client in new[] { one, other, one })
        {
            leases.Add(await client.Semaphores.WithPermits(3).AcquireAsync("three", s_once));
        }
        Assert.Equal([1, 2, 3], leases.Select(l => l.Permit));
        Assert.Null(await one.Semaphores.WithPermits(3).TryAcquireAsync("three", s_once));

        await leases[1].DisposeAsync();
        await using var next = await other.Semaphores.WithPermits(3).AcquireAsync("three", s_once);
        Assert.Equal(2, next.Permit);
        Assert.True(next.FencingToken > leases[1].FencingToken);
        await leases[0].DisposeAsync();
        await leases[2].DisposeAsync();
    }

    [Fact]
    public async Task Waiters_get_permits_in_arrival_order()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = new List<ILease>();
        for (var i = 0; i < 2; i++)
        {
            held.Add(await one.Semaphores.WithPermits(2).AcquireAsync("fifo", s_long));
        }
        var waiting = new List<Task<ILease>>();
        for (var i = 0; i < 4; i++)
        {
            waiting.Add((i % 2 == 0 ? one : other).Semaphores.WithPermits(2).AcquireAsync("fifo", s_long));
            await QueuedAsync(one, "fifo", i + 1);
        }
        for (var i = 0; i < 4; i++)
        {
            await held[i].DisposeAsync();
            held.Add(await waiting[i].WaitAsync(s_bound));
            Assert.DoesNotContain(waiting.Skip(i + 1), w => w.IsCompleted);
        }
        await held[4].DisposeAsync();
        await held[5].DisposeAsync();
        await NothingIsLeftAsync(one, "fifo");
    }

    [Fact]
    public async Task Semaphore_keeps_its_limit_under_contention_and_issues_increasing_tokens()
    {
        const int Permits = 5;
        var clients = await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => TestClient.ConnectAsync(redis.ConnectionString)));
        var tokens = new ConcurrentDictionary<int, ConcurrentQueue<long>>();
        var holders = 0;
        var counts = new ConcurrentQueue<int>();
        await Task.WhenAll(Enumerable.Range(0, 40).Select(async i =>
        {
            for (var round = 0; round < 4; round++)
            {
                await using var lease = await clients[i % clients.Length].Semaphores.WithPermits(Permits).AcquireAsync("crowd", s_long);
                counts.Enqueue(Interlocked.Increment(ref holders));
                tokens.GetOrAdd(lease.Permit, _ => new()).Enqueue(lease.FencingToken);
                await Task.Yield();
                Interlocked.Decrement(ref holders);
            }
        })).WaitAsync(TimeSpan.FromSeconds(60));

        Assert.InRange(counts.Max(), 2, Permits);
        Assert.Equal(Enumerable.Range(1, Permits), tokens.Keys.Order());
        Assert.All(tokens.Values, t => Assert.Equal(t.Distinct().Order(), t));
        await NothingIsLeftAsync(clients[0], "crowd");
        foreach (var client in clients)
        {
            await client.DisposeAsync();
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(-1)]
    [InlineData(ISemaphoreProvider.MaxPermits + 1)]
    public async Task Permit_count_out_of_range_is_rejected(int permits)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        Assert.Equal("permits", Assert.Throws<ArgumentOutOfRangeException>(() => client.Semaphores.WithPermits(permits)).ParamName);
    }

    [Fact]
    public async Task Name_that_is_empty_or_too_long_is_rejected()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Assert.ThrowsAsync<ArgumentException>(() => client.Semaphores.WithPermits(1).TryAcquireAsync(" "));
        await Assert.ThrowsAsync<ArgumentException>(() => client.SharedLeases.Shared.TryAcquireAsync(new string('x', 1025)));
    }

    private static Task QueuedAsync(TestClient client, string name, int count) => Eventually.TrueAsync(
        async () => await client.Database.ListLengthAsync($"{{{name}}}:semaphore:queue") == count, $"{count} wait for {name}");

    private static Task NothingIsLeftAsync(TestClient client, string name) => Eventually.TrueAsync(
        async () => await client.Database.KeyExistsAsync(
            [$"{{{name}}}:semaphore:queue", $"{{{name}}}:semaphore:holders", $"{{{name}}}:semaphore:permits"]) == 0,
            "only the last fencing token is left");
}

[Trait("Speed", "Fast")]
public sealed class SemaphoreTests(RedisFixture redis) : SemaphoreCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterSemaphoreTests(ClusterFixture redis) : SemaphoreCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelSemaphoreTests(SentinelFixture redis) : SemaphoreCases(redis);
