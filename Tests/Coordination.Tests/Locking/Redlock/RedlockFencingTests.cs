using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Jobs;

namespace AspireRedis.Coordination.Tests.Locking.Redlock;

public sealed class RedlockFencingTests(RedlockFixture redis) : IClassFixture<RedlockFixture>
{
    private static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Fencing_tokens_increase_across_clients_whose_clocks_disagree()
    {
        await using var right = await RedlockClient.ConnectAsync(redis.Redis);
        await using var fast = await RedlockClient.ConnectAsync(redis.Redis, clock: new SkewedClock(TimeSpan.FromHours(3)));
        await using var slow = await RedlockClient.ConnectAsync(redis.Redis, clock: new SkewedClock(TimeSpan.FromSeconds(-20)));
        RedlockClient[] clients = [right, fast, slow, slow, right, right, fast, right, slow];
        var last = 0L;
        for (var i = 0; i < 45; i++)
        {
            last = await NextAsync(clients[i % clients.Length], "skewed", last);
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Fencing_tokens_increase_when_only_one_node_has_the_last_token()
    {
        await using var fast = await RedlockClient.ConnectAsync(redis.Redis, clock: new SkewedClock(TimeSpan.FromHours(1)));
        await using var right = await RedlockClient.ConnectAsync(redis.Redis);
        // Each round excludes a different pair of nodes, so that a different node has to provide the last token.
        var last = 0L;
        for (var i = 0; i < 20; i++)
        {
            int[] absent = [i % 5, (i + 1) % 5];
            foreach (var node in absent)
            {
                await fast.Nodes[node].StringSetAsync("overlapping", "somebody", TimeSpan.FromMinutes(1));
            }
            last = await NextAsync(i % 2 == 0 ? fast : right, "overlapping", last);
            foreach (var node in absent)
            {
                await fast.Nodes[node].KeyDeleteAsync("overlapping");
            }
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Fencing_tokens_increase_by_the_clock_when_all_nodes_lost_the_last_token()
    {
        await using var client = await RedlockClient.ConnectAsync(redis.Redis);
        await using var other = await RedlockClient.ConnectAsync(redis.Redis);
        var last = await NextAsync(client, "forgotten", 0);
        var wasDeleted = await Task.WhenAll(client.Nodes.Select(node => node.KeyDeleteAsync("{forgotten}:fence")));
        // A lease needs only a majority, so two nodes may not have received the token yet.
        Assert.InRange(wasDeleted.Count(deleted => deleted), 3, 5);

        await NextAsync(other, "forgotten", last);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Redlock_node_retains_its_highest_fencing_token_after_rejecting_a_lower_one()
    {
        await using var client = await TestClient.ConnectAsync(redis.Redis.Topology.LockNodeConnectionStrings[0]);
        await client.Database.StringSetAsync("{refused}:fence", "9 8", TimeSpan.FromMinutes(1));

        var reply = await client.Deployment.EvaluateAsync(
            RedisScript.Load<RedlockNode>("redlock-grant"), ["{refused}", "{refused}:fence"], ["owner", 60_000, 7]);

        Assert.Equal([-1, 9], (int[])reply!);
        Assert.True(await client.Database.KeyTimeToLiveAsync("{refused}:fence") > TimeSpan.FromHours(23));
    }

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

    private static async Task<long> NextAsync(RedlockClient client, string resource, long last)
    {
        await using var lease = await client.Leases.AcquireAsync(resource);
        Assert.True(lease.FencingToken > last, $"{lease.FencingToken} after {last}");
        return lease.FencingToken;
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
