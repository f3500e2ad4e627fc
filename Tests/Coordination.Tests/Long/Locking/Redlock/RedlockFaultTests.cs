using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Long.Locking.Redlock;

public sealed class RedlockFaultTests
{
    private static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    public async Task Redlock_tolerates_two_of_five_nodes_dying_before_or_during_a_lease()
    {
        await using var nodes = await RedlockNodes.StartAsync();
        await using var client = await nodes.ConnectAsync();
        // The lease is renewed after a third of its TTL. The remaining time allows for delays on a busy machine.
        var ttl = TimeSpan.FromSeconds(5);
        await using var lease = await client.Leases.AcquireAsync("two", new LeaseOptions { Ttl = ttl });
        var control = client.Nodes[4].StringSetAsync("control", "", 2 * ttl);
        nodes[0].Kill();
        nodes[1].Kill();
        await control;

        await Eventually.TrueAsync(async () => !await client.Nodes[4].KeyExistsAsync("control"), "twice the TTL has passed");
        lease.ThrowIfLost();
        Assert.Equal(3, await client.HeldOnAsync("two"));
        await (await client.Leases.AcquireAsync("more", s_once)).DisposeAsync();

        await using var newcomer = await nodes.ConnectAsync();
        await Eventually.HoldsAsync(async () => await (await newcomer.Leases.AcquireAsync("more", s_once)).DisposeAsync(),
            "the new client is connected to the running nodes");
        var second = await newcomer.Leases.TryAcquireAsync("two", s_once);
        lease.ThrowIfLost();
        Assert.Null(second);
    }

    [Fact]
    public async Task Acquire_fails_in_bounded_time_and_leaves_no_keys_when_a_majority_is_frozen()
    {
        await using var nodes = await RedlockNodes.StartAsync();
        await using var client = await nodes.ConnectAsync();
        await (await client.Leases.AcquireAsync("warm")).DisposeAsync();
        for (var i = 0; i < 3; i++)
        {
            nodes[i].Freeze();
        }

        var options = new LeaseOptions { Ttl = TimeSpan.FromMinutes(10) };
        var first = await Assert.ThrowsAsync<NoQuorumException>(() => client.Leases.AcquireAsync("majority", options));
        Assert.All(first.Errors, e => Assert.IsType<TimeoutException>(e.Error));
        // The client already knows that these nodes do not respond. It must not send them more commands, because these would accumulate.
        await Assert.ThrowsAsync<NoQuorumException>(() => client.Leases.AcquireAsync("majority", options));

        for (var i = 0; i < 3; i++)
        {
            nodes[i].Thaw();
        }
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("majority") == 0, "no node holds the lease");
        await Eventually.HoldsAsync(async () => await (await client.Leases.AcquireAsync("majority", s_once)).DisposeAsync(),
            "the lease is acquired");
    }

    [Fact]
    public async Task Release_reaches_unreachable_nodes_after_they_recover()
    {
        await using var nodes = await RedlockNodes.StartAsync();
        await using var client = await nodes.ConnectAsync();
        ILease lease = null!;
        await Eventually.HoldsAsync(async () =>
        {
            // Retries, because a node that is not connected yet receives the lease only with the next renewal.
            await (lease?.DisposeAsync() ?? ValueTask.CompletedTask);
            lease = await client.Leases.AcquireAsync("cut", new LeaseOptions { Ttl = TimeSpan.FromMinutes(10) });
            Assert.Equal(5, await client.HeldOnAsync("cut"));
        }, "all nodes hold the lease");
        // Suspends the nodes for so long that the client closes its connections to them.
        nodes[0].Freeze();
        nodes[1].Freeze();
        await lease.DisposeAsync();
        Assert.Equal(0, (await Task.WhenAll(client.Nodes.Skip(2).Select(n => n.KeyExistsAsync("cut")))).Count(held => held));
        nodes[0].Thaw();
        nodes[1].Thaw();
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("cut") == 0, "no node holds the lease");
    }
}
