using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

[Trait("Speed", "Long")]
public sealed class ClusterScalingTests
{
    private const int AccountCount = 4;

    private static readonly Partitions s_partitions = new("accounts", 8);
    private static readonly LeaseOptions s_lock = new() { Ttl = TimeSpan.FromSeconds(10), WaitTimeout = TimeSpan.FromMinutes(4) };

    [Fact]
    public async Task Cluster_grows_and_shrinks_under_load_without_a_failed_call()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(new()
        {
            SpareShards = 1, NodeTimeout = TimeSpan.FromSeconds(15), ServerSettings = ["cluster-allow-replica-migration no"],
        }));
        var added = cluster.Topology.Spares[0];
        await using var one = await StartAsync(cluster);
        await using var other = await StartAsync(cluster);
        var listener = new Listener();
        await using var subscription = await other.Get<IChannels>().SubscribeAsync(listener);
        // The shard that leaves is the one with the subscription, so that the subscription must move.
        var removed = await SubscribedNodeAsync(cluster);
        var slots = cluster.Topology.SlotsOf(removed);
        var lockName = $"held:{Tags.Of(cluster, removed)}";
        var held = await one.Leases.AcquireAsync(lockName, s_lock);
        var waiting = other.Leases.AcquireAsync(lockName, s_lock);
        var waiterChannel = await WaiterChannelAsync(cluster, removed, lockName);
        var committed = new int[AccountCount];
        using var enough = new CancellationTokenSource();
        var workers = Enumerable.Range(0, 2 * AccountCount).Select(worker => Task.Run(() => WorkAsync(worker))).ToList();
        // Ends with the first worker, so that the test reports a failed call instead of a lack of progress.
        var load = Task.WhenAny(workers).Unwrap();
        await UntilProgressAsync();

        // Growing: the new shard gets half of the slots. Shrinking: another shard gets the rest, and the empty shard leaves.
        var middle = slots.First + (slots.Count / 2);
        await MoveAsync(cluster, slots.First, middle, removed, added);
        await UntilProgressAsync();
        await MoveAsync(cluster, middle + 1, slots.Last, removed, cluster.Topology.Primaries.First(primary => primary != removed));
        await UntilProgressAsync();
        await RemoveShardAsync(cluster, removed);
        await UntilProgressAsync();

        // The node still runs. Only the monitors stay, because the connection string lists it. Their queries end with TIME.
        await Eventually.HoldsAsync(async () =>
        {
            var clients = (string)(await cluster.Control.ExecuteAsync(removed, default, "CLIENT", "LIST"))!;
            var lines = clients.Split('\n', StringSplitOptions.RemoveEmptyEntries);
            Assert.All(lines, line => Assert.Matches(@"cmd=(time|client\|list)", line));
        }, "the services have left the removed node");
        cluster[removed].Kill();
        await UntilProgressAsync();
        await enough.CancelAsync();
        await Task.WhenAll(workers);

        for (var account = 0; account < AccountCount; account++)
        {
            var id = $"{account}";
            var expected = committed[account];
            Assert.Equal(expected, await one.Store.BalanceAsync(id));
            await Eventually.HoldsAsync(async () => Assert.Equal(new EventTally(expected, 0), await one.Store.GetAsync<EventTally>(id)),
                "each event was handled once, and in order");
        }
        Assert.NotEmpty(listener.Gaps);
        Assert.True(held.IsHeld);
        Assert.False(waiting.IsCompleted, waiting.Exception?.ToString());
        await Eventually.HoldsAsync(async () => Assert.Equal(1, await CountChannelsAsync(cluster, removed, waiterChannel)),
            "the waiter has subscribed on another shard");
        await held.DisposeAsync();
        await using var next = await waiting.WaitAsync(Eventually.DefaultBound);
        Assert.True(next.FencingToken > held.FencingToken);
        await Eventually.HoldsAsync(async () => Assert.Equal(s_partitions.Count, await CountChannelsAsync(cluster, removed, "*scaled*")),
            "the consumer of each partition is subscribed");
        await other.UntilHealthAsync("redis-server", HealthStatus.Degraded, "Warning server:node-timeout", "15000");
        foreach (var server in cluster.Processes.Values.Where(process => process.IsRunning))
        {
            await server.ExecuteAsync(default, "CONFIG", "SET", "cluster-node-timeout", "2000");
        }
        foreach (var check in new[] { "redis-coordination", "redis-server", "consumers" })
        {
            await other.UntilHealthAsync(check, HealthStatus.Healthy);
        }
        Assert.Equal(3, other.Get<RedisBackend>().Readings.Count);

        // Two workers in different hosts compete for each account and its lock.
        async Task WorkAsync(int worker)
        {
            var host = worker < AccountCount ? one : other;
            var account = worker % AccountCount;
            var id = $"{account}";
            while (!enough.IsCancellationRequested)
            {
                await using (await host.Leases.AcquireAsync(s_partitions.LockName("account", id), s_lock))
                {
                    await host.Store.TransactAsync(async tx => tx.Publish(new Credited(id, await tx.CreditAsync(id))));
                    Interlocked.Increment(ref committed[account]);
                }
                await host.Get<IChannels>().BroadcastAsync(new Said(id));
                await Task.Delay(50);
            }
        }

        async Task UntilProgressAsync()
        {
            var before = committed.ToArray();
            var messages = listener.Texts.Count;
            await Eventually.TrueAsync(
                () => load.IsCompleted || committed.Zip(before).All(c => c.First > c.Second + 5), "each account has new commits");
            await Eventually.TrueAsync(() => load.IsCompleted || listener.Texts.Count > messages + 20, "new messages arrive");
            if (load.IsCompleted)
            {
                await load;
            }
        }
    }

    private static Task<TestHost> StartAsync(LocalCluster cluster) => TestHost.StartAsync(cluster.ConnectionString, redis => redis
        .Named("scaled", s_partitions)
        .Record<EventTally>(record => record.Options.Partitions = s_partitions)
        .AddHandler<Credited, Counting>("g"));

    private static async Task<RedisNode> SubscribedNodeAsync(LocalCluster cluster)
    {
        foreach (var primary in cluster.Topology.Primaries)
        {
            if ((await ChannelsAsync(cluster, primary, "*said*")).Length > 0)
            {
                return primary;
            }
        }
        throw new InvalidOperationException("No primary has the subscription.");
    }

    private static async Task<string> WaiterChannelAsync(LocalCluster cluster, RedisNode node, string lockName)
    {
        object?[] queue = [];
        await Eventually.HoldsAsync(async () =>
        {
            queue = (object?[])(await cluster.Control.ExecuteAsync(node, default, "ZRANGE", $"{lockName}:queue", "0", "-1"))!;
            Assert.Single(queue);
        }, "the waiter has joined the queue");
        var owner = (string)queue[0]!;
        return $"lease-wake:{owner[..32]}";
    }

    private static async Task<int> CountChannelsAsync(LocalCluster cluster, RedisNode removed, string pattern)
    {
        var primaries = cluster.Topology.Primaries.Concat(cluster.Topology.Spares).Where(node => node != removed);
        var channels = await Task.WhenAll(primaries.Select(node => ChannelsAsync(cluster, node, pattern)));
        return channels.SelectMany(names => names).Distinct().Count();
    }

    private static async Task<object?[]> ChannelsAsync(LocalCluster cluster, RedisNode node, string pattern)
        => (object?[])(await cluster.Control.ExecuteAsync(node, default, "PUBSUB", "CHANNELS", pattern))!;

    private static Task MoveAsync(LocalCluster cluster, int first, int last, RedisNode from, RedisNode to)
        => Parallel.ForEachAsync(
            Enumerable.Range(first, last - first + 1),
            new ParallelOptions { MaxDegreeOfParallelism = 8 },
            async (slot, token) => await cluster.MoveSlotAsync(slot, from, to, token));

    /// <summary>Removes the nodes of a shard with the same steps as <c>redis-cli --cluster del-node</c>.</summary>
    private static async Task RemoveShardAsync(LocalCluster cluster, RedisNode primary)
    {
        RedisNode[] leaving = [.. cluster.Topology.ReplicasOf(primary), primary];
        foreach (var node in leaving)
        {
            var id = (await cluster.Control.ExecuteAsync(node, default, "CLUSTER", "MYID"))!;
            foreach (var staying in cluster.Topology.Nodes.Except(leaving))
            {
                await cluster.Control.ExecuteAsync(staying, default, "CLUSTER", "FORGET", id);
            }
            await cluster.Control.ExecuteAsync(node, default, "CLUSTER", "RESET", "SOFT");
        }
    }

    [RedisName("event-tally")]
    private sealed record EventTally(long Count, long OutOfOrder);

    private sealed class Counting : ITransactionalHandler<Credited>
    {
        public async Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context)
        {
            var before = await tx.GetAsync<EventTally>(message.AccountId) ?? new(0, 0);
            var isInOrder = message.Amount == before.Count + 1;
            tx.Set(message.AccountId, new EventTally(before.Count + 1, before.OutOfOrder + (isInOrder ? 0 : 1)));
        }
    }
}
