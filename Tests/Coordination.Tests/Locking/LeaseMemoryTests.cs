using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>
/// Tests a server that has run out of memory. It rejects new leases, but clients can still renew, hand off and release existing ones.
/// </summary>
public sealed class LeaseMemoryTests(LeaseMemoryTests.Servers redis) : IClassFixture<LeaseMemoryTests.Servers>, IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromSeconds(60), WaitTimeout = s_bound };
    // The TTL is short enough for a renewal during the test. Leases are renewed every third of the TTL.
    private static readonly LeaseOptions s_short = s_long with { Ttl = TimeSpan.FromSeconds(6) };

    private TestClient _client = null!;

    public async ValueTask InitializeAsync() => _client = await TestClient.ConnectAsync(redis.ConnectionString);

    public async ValueTask DisposeAsync()
    {
        await LimitAsync(0);
        await _client.DisposeAsync();
    }

    [Theory]
    [InlineData("lease")]
    [InlineData("exclusive")]
    [InlineData("semaphore")]
    public async Task Lease_is_handed_off_renewed_and_released_when_Redis_is_out_of_memory(string kind)
    {
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var name = $"full:{kind}";
        var held = await Leases(_client).AcquireAsync(name, s_long);
        var waiting = Leases(other).AcquireAsync(name, s_short);
        await Eventually.TrueAsync(async () => await QueuedAsync() == 1, "the waiter is in the queue");
        await LimitAsync(1);

        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => Leases(_client).AcquireAsync($"{name}:another", s_long));
        Assert.Equal(RedisErrorKind.OutOfMemory, thrown.Kind);
        await held.DisposeAsync();
        var next = await waiting.WaitAsync(s_bound);
        await RenewedAsync(next);
        await next.DisposeAsync();
        await LimitAsync(0);
        await using var free = await Leases(_client).AcquireAsync(name, s_long with { WaitTimeout = TimeSpan.Zero });

        Task<long> QueuedAsync() => kind == "lease" ? _client.QueuedAsync(name)
            : _client.Database.ListLengthAsync(new LeaseKeys(name).Companion($"{(kind == "exclusive" ? "shared" : kind)}:queue"));

        ILeaseProvider Leases(TestClient of) => kind switch
        {
            "lease" => of.Leases,
            "exclusive" => of.SharedLeases.Exclusive,
            _ => of.Semaphores.WithPermits(1),
        };
    }

    [Fact]
    public async Task Lease_skips_a_dead_waiter_when_Redis_is_out_of_memory()
    {
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await _client.Leases.AcquireAsync("full:claim", s_long);
        // Adds a waiter whose process has exited.
        await _client.Database.SortedSetAddAsync("full:claim:{default}:queue", $"{Guid.NewGuid():N}.1", held.FencingToken + 1);
        var waiting = other.Leases.AcquireAsync("full:claim", s_long);
        await _client.UntilQueuedAsync("full:claim", 2);
        await LimitAsync(1);

        await held.DisposeAsync();
        await using var next = await waiting.WaitAsync(s_bound);
        next.ThrowIfLost();
    }

    [Fact]
    public async Task Free_lease_goes_to_the_first_waiter_when_Redis_is_out_of_memory()
    {
        var keys = LeaseKeys.Of("full:free");
        await _client.Database.SortedSetAddAsync(keys.Queue, "waiter", 7);
        await LimitAsync(1);

        await _client.Deployment.EvaluateAsync(
            RedisScript.Load<LeaseScript>("lease").EvenIfFull, [keys.Lease, keys.Queue, keys.Fence], ["reassign", "other", 60_000, 60_000]);

        Assert.Equal("waiter", await _client.Database.StringGetAsync(keys.Lease));
    }

    [Fact]
    public async Task Acquire_without_waiting_reports_that_Redis_is_out_of_memory()
    {
        await LimitAsync(1);

        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => _client.Leases.TryAcquireAsync("full:new"));

        Assert.Equal(RedisErrorKind.OutOfMemory, thrown.Kind);
    }

    [Fact]
    public async Task Shared_lease_is_renewed_when_Redis_is_out_of_memory()
    {
        await using var lease = await _client.SharedLeases.Shared.AcquireAsync("full:shared", s_short);
        await LimitAsync(1);
        await RenewedAsync(lease);
    }

    [Fact]
    public async Task Redlock_lease_is_renewed_and_released_when_Redis_is_out_of_memory()
    {
        await using var client = await RedlockClient.ConnectAsync(redis.Redis);
        var lease = await client.Leases.AcquireAsync("full", s_short);
        await Task.WhenAll(client.Nodes.Select(n => n.ExecuteAsync("CONFIG", "SET", "maxmemory", "1")));

        await Assert.ThrowsAnyAsync<Exception>(() => client.Leases.AcquireAsync("another", s_long with { WaitTimeout = TimeSpan.Zero }));
        await RenewedAsync(lease);
        await lease.DisposeAsync();
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("full") == 0, "the lease is released");
        await Task.WhenAll(client.Nodes.Select(n => n.ExecuteAsync("CONFIG", "SET", "maxmemory", "0")));
    }

    private static Task RenewedAsync(ILease lease)
    {
        var before = lease.Remaining;
        return Eventually.TrueAsync(() => before < (before = lease.Remaining), "the lease is renewed");
    }

    private Task<RedisResult> LimitAsync(int bytes) => _client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", bytes);

    public sealed class Servers() : LocalRedisFixture(RedlockNodes.Of(3));
}
