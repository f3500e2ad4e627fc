using AspireRedis.Puppet.Jobs;

namespace AspireRedis.Coordination.Tests.Fast.Locking.Redlock;

public sealed class RedlockFencingTests(RedlockFixture redis) : IClassFixture<RedlockFixture>
{
    [Fact]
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
    public async Task Redlock_node_retains_its_highest_fencing_token_after_rejecting_a_lower_one()
    {
        await using var client = await TestClient.ConnectAsync(redis.Redis.Topology.LockNodeConnectionStrings[0]);
        await client.Database.StringSetAsync("{refused}:fence", "9 8", TimeSpan.FromMinutes(1));

        var reply = await client.Deployment.EvaluateAsync(
            RedisScript.Load<RedlockNode>("redlock-grant"), ["{refused}", "{refused}:fence"], ["owner", 60_000, 7]);

        Assert.Equal([-1, 9], (int[])reply!);
        Assert.True(await client.Database.KeyTimeToLiveAsync("{refused}:fence") > TimeSpan.FromHours(23));
    }

    private static async Task<long> NextAsync(RedlockClient client, string resource, long last)
    {
        await using var lease = await client.Leases.AcquireAsync(resource);
        Assert.True(lease.FencingToken > last, $"{lease.FencingToken} after {last}");
        return lease.FencingToken;
    }
}
