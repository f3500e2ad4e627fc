using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests how a released lease reaches the next waiter.</summary>
public sealed class LeaseHandoffTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Crashed_holder_delays_a_waiter_only_by_its_own_TTL_even_if_all_others_have_a_long_one(bool isSemaphore)
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await TestHost.StartAsync(redis.ConnectionString, _ => { });
        await using var crashing = await TestHost.StartAsync(proxy.ConnectionString, _ => { });
        var keys = LeaseKeys.Of("mixed");
        var first = await ProviderOf(host).AcquireAsync("mixed", s_long);
        var second = ProviderOf(crashing).AcquireAsync("mixed", new LeaseOptions { Ttl = TimeSpan.FromSeconds(3), WaitTimeout = s_bound });
        await Eventually.TrueAsync(async () => await CountWaitersAsync() == 1, "the second caller waits");
        var third = ProviderOf(host).AcquireAsync("mixed", s_long);
        await Eventually.TrueAsync(async () => await CountWaitersAsync() == 2, "the third caller waits");

        await first.DisposeAsync();
        await second;
        proxy.Dispose();

        await using var lease = await third.WaitAsync(s_bound);

        ILeaseProvider ProviderOf(TestHost instance) => isSemaphore ? instance.Get<ISemaphoreProvider>().WithPermits(1) : instance.Leases;

        Task<long> CountWaitersAsync() => isSemaphore
            ? host.Database.ListLengthAsync(new LeaseKeys("mixed").Companion("semaphore:queue"))
            : host.Database.SortedSetLengthAsync(keys.Queue);
    }

    [Fact]
    public async Task Alternating_callers_of_two_processes_are_served_in_order_with_rising_tokens()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        const int Callers = 30;
        var held = await one.Leases.AcquireAsync("turns", s_long);
        var served = new List<(int Number, long Token)>();
        var serving = new List<Task>();
        for (var i = 0; i < Callers; i++)
        {
            // Mixes several consecutive waiters from one process with single waiters from the other.
            serving.Add(ServeAsync(i % 7 < 4 ? one : other, i));
            await one.UntilQueuedAsync("turns", i + 1);
        }
        await held.DisposeAsync();
        await Task.WhenAll(serving).WaitAsync(s_bound);

        Assert.Equal(Enumerable.Range(0, Callers), served.Select(s => s.Number));
        Assert.Equal(served.Select(s => s.Token).Order().Distinct(), served.Select(s => s.Token));
        await Eventually.TrueAsync(
            async () => !await one.Database.KeyExistsAsync("turns:{default}") && await one.QueuedAsync("turns") == 0, "no keys are left");

        async Task ServeAsync(TestClient client, int number)
        {
            await using var lease = await client.Leases.AcquireAsync("turns", s_long);
            // The lease protects this list, which is not safe for concurrent use.
            served.Add((number, lease.FencingToken));
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Lease_passed_within_a_process_skips_a_cancelled_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        for (var i = 0; i < 200; i++)
        {
            var held = await client.Leases.AcquireAsync("turn-cancelled", s_long);
            using var cancellation = new CancellationTokenSource();
            var racing = client.Leases.AcquireAsync("turn-cancelled", s_long, cancellation.Token);
            var behind = client.Leases.AcquireAsync("turn-cancelled", s_long);
            await client.UntilQueuedAsync("turn-cancelled", 2);
            var cancelling = Task.Run(cancellation.CancelAsync);
            await held.DisposeAsync();
            try
            {
                await (await racing).DisposeAsync();
            }
            catch (OperationCanceledException)
            {
                // The call may either succeed or be cancelled.
            }
            await cancelling;
            await (await behind.WaitAsync(s_bound)).DisposeAsync();
        }
        await Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync("turn-cancelled:{default}") && await client.QueuedAsync("turn-cancelled") == 0,
            "no keys are left");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Lease_expires_when_a_process_dies_right_after_passing_it_to_a_local_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var puppet = PuppetProcess.Start("queue", [redis.ConnectionString, "turn-dead", "3"]);
        await puppet.WaitForOutputAsync("holding");
        var next = client.Leases.AcquireAsync("turn-dead", s_long);
        await Eventually.TrueAsync(async () => await client.QueuedAsync("turn-dead") >= 1, "the waiter is in the queue");
        puppet.Kill();
        await using var lease = await next.WaitAsync(s_bound);
        lease.ThrowIfLost();
    }

    [Fact]
    public async Task Waiter_gets_a_higher_token_than_a_holder_that_overtook_it_after_a_data_loss()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var keys = LeaseKeys.Of("forgotten");
        var held = await client.Leases.AcquireAsync("forgotten", s_long);
        var waiting = client.Leases.AcquireAsync("forgotten", s_long);
        await client.UntilQueuedAsync("forgotten", 1);
        var waiter = (string)(await client.Database.SortedSetRangeByRankAsync(keys.Queue))[0]!;
        await client.Database.KeyDeleteAsync([keys.Lease, keys.Queue, keys.Fence]);
        var overtaker = await client.Leases.AcquireAsync("forgotten", s_long);

        await held.DisposeAsync();
        await WakeAsync(client, waiter);

        await client.UntilQueuedAsync("forgotten", 1);
        Assert.False(waiting.IsCompleted);
        await overtaker.DisposeAsync();
        await using var lease = await waiting.WaitAsync(s_bound);
        Assert.True(lease.FencingToken > overtaker.FencingToken);
    }

    [Fact]
    public async Task Waiter_that_confirms_too_late_gets_a_valid_lease_with_its_own_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var stalled = await TestClient.ConnectAsync(proxy.ConnectionString);
        var ttl = TimeSpan.FromMinutes(2);
        var held = await client.Leases.AcquireAsync("stalled", s_long);
        var waiting = stalled.Leases.AcquireAsync("stalled", s_long with { Ttl = ttl });
        await client.UntilQueuedAsync("stalled", 1);
        var network = new TaskCompletionSource();
        _ = proxy.Delay("stalled", network.Task);

        await held.DisposeAsync();
        var overtaker = await client.Leases.AcquireAsync("stalled", s_long).WaitAsync(s_bound);

        Assert.False(waiting.IsCompleted);
        network.SetResult();
        await overtaker.DisposeAsync();
        await using var lease = await waiting.WaitAsync(s_bound);
        Assert.True(lease.FencingToken > overtaker.FencingToken);
        Assert.InRange(lease.Remaining, ttl / 2, ttl);
    }

    [Fact]
    public async Task Late_message_neither_grants_nor_releases_a_lease()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var keys = LeaseKeys.Of("late");
        var held = await client.Leases.AcquireAsync("late", s_long);
        var waiting = client.Leases.AcquireAsync("late", s_long);
        await client.UntilQueuedAsync("late", 1);
        var waiter = (await client.Database.SortedSetPopAsync(keys.Queue))!.Value.Element;

        await WakeAsync(client, held.Owner);
        await WakeAsync(client, waiter!);

        await client.UntilQueuedAsync("late", 1);
        Assert.False(waiting.IsCompleted);
        Assert.Equal($"{held.Owner}:{held.FencingToken}", await client.Database.StringGetAsync(keys.Lease));
        await held.DisposeAsync();
        await using var next = await waiting.WaitAsync(s_bound);
    }

    private static Task<long> WakeAsync(TestClient client, string owner)
        => client.Database.PublishAsync(RedisChannel.Literal($"lease-wake:{owner[..32]}"), owner);
}
