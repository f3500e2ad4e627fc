using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking.Redlock;

public sealed class RedlockFencingTests(RedlockFixture redis) : IClassFixture<RedlockFixture>
{
    private static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    public async Task Renewal_restores_the_lease_on_wiped_nodes_after_a_rival_failed_to_acquire_it()
    {
        await using var one = await RedlockClient.ConnectAsync(redis.Redis);
        await using var other = await RedlockClient.ConnectAsync(redis.Redis);
        await using var lease = await one.Leases.AcquireAsync("vain", new LeaseOptions { Ttl = TimeSpan.FromSeconds(15) });
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("vain") == 5, "all nodes hold the lease");
        foreach (var node in one.Nodes.Take(2))
        {
            await node.KeyDeleteAsync(["vain", "{vain}:fence"]);
        }

        Assert.Null(await other.Leases.TryAcquireAsync("vain"));

        await RenewedEverywhereAsync(one, lease, "vain");
    }

    [Fact]
    public async Task Failed_attempt_with_late_replies_leaves_no_keys()
    {
        await using var one = await RedlockClient.ConnectAsync(redis.Redis);
        await using var other = await RedlockClient.ConnectAsync(redis.Redis);
        await using var lease = await one.Leases.AcquireAsync("late", new LeaseOptions { Ttl = TimeSpan.FromSeconds(15) });
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("late") == 5, "all nodes hold the lease");
        foreach (var node in one.Nodes.Take(2))
        {
            await node.KeyDeleteAsync(["late", "{late}:fence"]);
        }
        var frozen = redis.Redis.Topology.LockNodes.Take(2).ToArray();
        Array.ForEach(frozen, node => redis.Redis[node].Freeze());

        // The suspended nodes process this attempt only after it has failed, and then immediately process its release.
        Assert.Null(await other.Leases.TryAcquireAsync("late"));
        Array.ForEach(frozen, node => redis.Redis[node].Thaw());

        await RenewedEverywhereAsync(one, lease, "late");
    }

    [Fact]
    public async Task Renewal_does_not_restore_a_lease_that_passed_to_another_holder()
    {
        await using var one = await RedlockClient.ConnectAsync(redis.Redis);
        await using var other = await RedlockClient.ConnectAsync(redis.Redis);
        var paused = await one.Leases.AcquireAsync("handed-on", new LeaseOptions { Ttl = TimeSpan.FromSeconds(15) });
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("handed-on") == 5, "all nodes hold the lease");
        // Simulates a lease that has expired on the nodes, although the holder does not know this.
        foreach (var node in one.Nodes)
        {
            await node.KeyDeleteAsync("handed-on");
        }
        await using (var next = await other.Leases.AcquireAsync("handed-on", s_once))
        {
            Assert.True(next.FencingToken > paused.FencingToken);
        }
        await Eventually.TrueAsync(() => paused.LostToken.IsCancellationRequested, "the first holder is notified that the lease is lost");
        // The time limit is shorter than the TTL, so the test fails if a renewal has restored the lease.
        await Eventually.TrueAsync(async () => await one.HeldOnAsync("handed-on") == 0, "no node holds the lease", TimeSpan.FromSeconds(8));
        await paused.DisposeAsync();
    }

    /// <summary>Checks that the lease can still be renewed on all nodes after another client's attempt has failed.</summary>
    private static async Task RenewedEverywhereAsync(RedlockClient client, ILease lease, string resource)
    {
        await Eventually.TrueAsync(
            async () => (await Task.WhenAll(client.Nodes.Select(async node => (string?)await node.StringGetAsync($"{{{resource}}}:fence"))))
                .All(last => last?.Split(' ')[0] == lease.FencingToken.ToString(CultureInfo.InvariantCulture)),
            "the lease is renewed on all nodes");
        Assert.Equal(5, await client.HeldOnAsync(resource));
        lease.ThrowIfLost();
    }
}
