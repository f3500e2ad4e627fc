using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases that a process hands to one of its own waiters before it notifies the server.</summary>
public sealed class LeaseTurnsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    [Fact]
    public async Task Lease_passes_to_a_waiter_in_the_same_process_without_a_server_round_trip()
    {
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        var (held, waiting) = await HeldWithWaiterAsync(client, "local");
        server.Server.Freeze();

        await held.DisposeAsync();
        var next = await waiting.WaitAsync(s_bound);

        // The new holder may rely on the lease only until the previous holder's lease expires.
        next.ThrowIfLost();
        Assert.True(next.Remaining < s_long.Ttl);
        Assert.True(next.FencingToken > held.FencingToken);
        server.Server.Thaw();
        await OwnerIsAsync(client, "local", next);
        Assert.Equal(0, await client.QueuedAsync("local"));
        await next.DisposeAsync();
        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync("local:{default}"), "the lease is released");
    }

    [Theory]
    [InlineData("next:8 previous", true)]
    [InlineData("next:8 other", false)]
    [InlineData("next:8", false)]
    public async Task Waiter_in_the_same_process_holds_the_lease_before_Redis_records_the_change(
        string holder, bool isHolder)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("succeeded", "previous:7");
        var script = RedisScript.FromText("check", "--@include is-holder\nreturn is_holder(KEYS[1], ARGV[1]) and 1 or 0");

        Assert.Equal(isHolder, (bool)await client.Deployment.EvaluateAsync(script, ["succeeded"], [holder]));
    }

    [Fact]
    public async Task Lease_passed_within_a_process_is_lost_if_another_client_holds_its_key()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (held, waiting) = await HeldWithWaiterAsync(client, "local-stolen");
        await client.Database.StringSetAsync("local-stolen:{default}", "somebody", TimeSpan.FromMinutes(1));

        await held.DisposeAsync();
        var next = await waiting.WaitAsync(s_bound);

        await Eventually.TrueAsync(() => next.LostToken.IsCancellationRequested, "the holder is notified that the lease is lost");
        await next.DisposeAsync();
        Assert.Equal("somebody", await client.Database.StringGetAsync("local-stolen:{default}"));
    }

    [Fact]
    public async Task Late_message_for_the_former_holder_does_not_release_a_lease_passed_in_memory()
    {
        await using var server = await OwnServers.StartAsync();
        // The stopped clock keeps the new holder from repeating its confirmation.
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString, clock);
        var held = await client.Leases.AcquireAsync("late", s_long);
        var waiting = client.Leases.AcquireAsync("late", s_long);
        await Eventually.TrueAsync(() => held.HasSuccessor, "the holder knows the next waiter");
        await client.Database.ExecuteAsync("ACL", "SETUSER", "default", "-evalsha");
        await held.DisposeAsync();
        await using var next = await waiting.WaitAsync(s_bound);
        await Eventually.TrueAsync(
            async () => (await client.Database.ExecuteAsync("ACL", "LOG")).Length > 0, "Redis refuses the confirmation");
        await client.Database.ExecuteAsync("ACL", "SETUSER", "default", "+evalsha");
        var provider = held.Owner[..32];
        var channel = RedisChannel.Literal($"lease-wake:{provider}");
        await client.Database.StringSetAsync("cancelled:{default}", $"{provider}.ffff:1");

        await client.Database.PublishAsync(channel, $"{held.Owner} {held.FencingToken} 1000 late:{{default}}");

        // The provider releases the lease of an unknown owner, which shows that it has received the earlier message.
        await client.Database.PublishAsync(channel, $"{provider}.ffff 1 1000 cancelled:{{default}}");
        await Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync("cancelled:{default}"), "the other lease is released");
        Assert.True(await client.Database.KeyTimeToLiveAsync("late:{default}") > s_long.Ttl / 2);
    }

    [Fact]
    public async Task Lease_passed_within_a_process_uses_the_shorter_TTL_of_its_new_holder()
    {
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        var shorter = s_long with { Ttl = TimeSpan.FromSeconds(2) };
        var (held, waiting) = await HeldWithWaiterAsync(client, "shorter", shorter);
        server.Server.Freeze();

        await held.DisposeAsync();
        var next = await waiting.WaitAsync(s_bound);

        Assert.True(next.Remaining < shorter.Ttl);
        await Eventually.TrueAsync(() => next.LostToken.IsCancellationRequested, "the holder is notified that the lease has expired");
        server.Server.Thaw();
        await next.DisposeAsync();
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
            if (number % 5 == 0)
            {
                // Waits until the server has confirmed the lease, because only then can the process hand it to its next waiter.
                await OwnerIsAsync(client, "turns", lease);
            }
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

    /// <summary>Returns a lease that the server has confirmed, and the next waiter, which is in the same process.</summary>
    private static async Task<(ILease Held, Task<ILease> Waiting)> HeldWithWaiterAsync(TestClient client, string resource,
        LeaseOptions? waiter = null)
    {
        // Waits for the lease until the timeout, so that the client is subscribed.
        await client.Database.StringSetAsync(LeaseKeys.Of(resource).Lease, "somebody", TimeSpan.FromMinutes(1));
        await client.Leases.TryAcquireAsync(resource, s_long with { WaitTimeout = TimeSpan.FromMilliseconds(50) });
        await client.Database.KeyDeleteAsync(LeaseKeys.Of(resource).Lease);
        var held = await client.Leases.AcquireAsync(resource, s_long);
        var waiting = client.Leases.AcquireAsync(resource, waiter ?? s_long);
        await client.UntilQueuedAsync(resource, 1);
        // The reply that informs the holder of its successor arrives after the waiter's own reply.
        await Eventually.TrueAsync(() => held.HasSuccessor, "the holder knows the next waiter");
        return (held, waiting);
    }

    private static Task OwnerIsAsync(TestClient client, string resource, ILease lease)
        => Eventually.TrueAsync(
            async () => ((string?)await client.Database.StringGetAsync(LeaseKeys.Of(resource).Lease))?.EndsWith($":{lease.FencingToken}",
            StringComparison.Ordinal) == true,
            "the server has confirmed the lease's owner");
}
