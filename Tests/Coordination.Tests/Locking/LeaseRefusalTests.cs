using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests a server that temporarily rejects writes or does not respond, while its connections stay open.</summary>
public sealed class LeaseRefusalTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_briefRetries = TimeSpan.FromMilliseconds(300);
    // The command timeout is longer than the test's time limit, so only the lease's own timeout can end a command in time.
    private static readonly Action<ConfigurationOptions> s_patient = o => o.AsyncTimeout = 300_000;
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(2), WaitTimeout = TimeSpan.FromMinutes(5) };

    private RedisProcess Server => redis.Redis[redis.Redis.Topology.Primary];

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public ValueTask DisposeAsync()
    {
        Server.Thaw();
        return ValueTask.CompletedTask;
    }

    [Theory]
    [InlineData("lease")]
    [InlineData("semaphore")]
    public async Task Release_rejected_for_too_few_replicas_is_retried_until_they_return(string kind)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var name = $"refused:{kind}";
        var held = await Leases(client).AcquireAsync(name, s_long);
        var waiting = Leases(other).AcquireAsync(name, s_long);
        await Eventually.TrueAsync(async () => await QueuedAsync() == 1, "the waiter is in the queue");
        await client.Database.ExecuteAsync("CONFIG", "SET", "min-replicas-to-write", "1");
        try
        {
            // The client retries the release until it times out.
            client.Shard.RetryTimeout = s_briefRetries;
            await held.DisposeAsync();
            Assert.False(waiting.IsCompleted);
        }
        finally
        {
            await client.Database.ExecuteAsync("CONFIG", "SET", "min-replicas-to-write", "0");
        }

        await (await waiting.WaitAsync(s_bound)).DisposeAsync();

        Task<long> QueuedAsync() => kind == "lease" ? client.QueuedAsync(name)
            : client.Database.ListLengthAsync(new LeaseKeys(name).Companion($"{kind}:queue"));

        ILeaseProvider Leases(TestClient of) => kind == "lease" ? of.Leases : of.Semaphores.WithPermits(1);
    }

    [Fact]
    public async Task Release_blocked_by_a_slow_script_is_applied_when_the_script_ends()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var slow = await TestClient.ConnectAsync(redis.ConnectionString, configure: o => o.AsyncTimeout = 60_000);
        var held = await client.Leases.AcquireAsync("busy", s_long);
        var waiting = other.Leases.AcquireAsync("busy", s_long);
        await client.UntilQueuedAsync("busy", 1);
        await client.Database.ExecuteAsync("CONFIG", "SET", "busy-reply-threshold", "50");
        var script = slow.Database.ExecuteAsync("EVAL", "while true do end", "0");
        await Eventually.TrueAsync(async () => await Record.ExceptionAsync(() => client.Database.PingAsync()) is RedisServerException,
            "the server is busy");

        client.Shard.RetryTimeout = s_briefRetries;
        await held.DisposeAsync();
        Assert.False(waiting.IsCompleted);
        await client.Database.ExecuteAsync("SCRIPT", "KILL");
        await Assert.ThrowsAsync<RedisServerException>(() => script);

        await (await waiting.WaitAsync(s_bound)).DisposeAsync();
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(300, false)]
    [InlineData(300, true)]
    public async Task Acquire_on_a_frozen_server_times_out_and_releases_a_lease_granted_later(
        int wait, bool isListening)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, configure: s_patient);
        var name = $"frozen:{wait}:{isListening}";
        var options = s_long with { WaitTimeout = TimeSpan.FromMilliseconds(wait) };
        await (await client.Leases.AcquireAsync(name, options)).DisposeAsync();
        if (isListening)
        {
            await using var held = await client.Leases.AcquireAsync(name, s_long);
            Assert.Null(await client.Leases.TryAcquireAsync(name, options));
        }
        Server.Freeze();
        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => client.Leases.TryAcquireAsync(name, options).WaitAsync(s_bound));
        Server.Thaw();
        // If the failed attempt had not released its lease, this call would have to wait for the long TTL.
        await using var next = await client.Leases.AcquireAsync(name, s_long).WaitAsync(s_bound);
    }

    [Fact]
    public async Task Wait_timeout_is_honored_when_the_server_does_not_respond()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, configure: s_patient);
        var options = s_long with { WaitTimeout = TimeSpan.FromSeconds(3) };
        var held = await client.Leases.AcquireAsync("frozen:waiter", s_long);
        var waiting = client.Leases.TryAcquireAsync("frozen:waiter", options);
        await client.UntilQueuedAsync("frozen:waiter", 1);
        Server.Freeze();

        Assert.Null(await waiting.WaitAsync(s_bound));
        Server.Thaw();
        await client.UntilQueuedAsync("frozen:waiter", 0);
        await held.DisposeAsync();
    }
}
