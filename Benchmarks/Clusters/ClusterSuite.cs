using System.Diagnostics;
using AspireRedis.Benchmarks.Availability;
using AspireRedis.Benchmarks.Orders;
using AspireRedis.Benchmarks.Streams;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Clusters;

/// <summary>
/// Compares leases, streams and orders on a Redis Cluster with those on a single primary. Also measures how a failover, a switchover and
/// resharding in one shard affect the clients of this shard and of the other shards.
/// </summary>
internal sealed class ClusterSuite : ISuite
{
    private const int PerSecond = 200;
    private const int SlotsToMove = 1000;
    private const int SlotsAtATime = 8;
    private const int Products = 20;
    private const int Customers = 16;
    // The AppHost's default for a cluster.
    private const int Partitions = 8;

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_calm = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_frozen = TimeSpan.FromSeconds(10);

    public string Name => "cluster";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var rounds = quick ? 3 : 7;
        var single = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Sentinels = 0, Persistence = Disk.Current.Persistence });
        await using var server = await LocalRedis.StartAsync(single);
        var topology = RedisClusterTopology.Create(new RedisClusterOptions { Persistence = Disk.Current.Persistence });
        await using var cluster = await LocalCluster.StartAsync(topology);
        await using var one = await RedisDeployment.ConnectAsync(single.ConnectionString);
        await using var many = await RedisDeployment.ConnectAsync(topology.ConnectionString);
        await using var writer = new DurableWriter(many, Microsoft.Extensions.Options.Options.Create(new DurableWriterOptions()));
        List<Measurement> measurements =
        [
            await LeasesAsync(one, many, rounds, TimeSpan.FromSeconds(quick ? 1 : 3)),
            await DeliveryAsync(one, many, rounds, TimeSpan.FromSeconds(quick ? 2 : 5)),
        ];
        measurements.AddRange(await OrdersAsync(rounds, TimeSpan.FromSeconds(quick ? 4 : 10)));
        var others = new List<double>();
        List<(double Ours, double Peer)> killed = [];
        List<(double Ours, double Peer)> frozen = [];
        for (var round = 0; round < rounds; round++)
        {
            killed.Add(await FailOverAsync(
                cluster, many, round, others, primary => cluster[primary].Kill(), primary => cluster[primary].StartAsync()));
            frozen.Add(await FailOverAsync(cluster, many, round + 1, others, primary => cluster[primary].Freeze(), async primary =>
            {
                await Task.Delay(s_frozen - s_calm);
                cluster[primary].Thaw();
            }));
        }
        measurements.Add(new("cluster.blackout_excess.p50.ms", Statistics.Median(killed.Select(time => time.Ours)), "ms", "at most 120"));
        measurements.Add(new("cluster.blackout_excess.peer.p50.ms", Statistics.Median(killed.Select(time => time.Peer)), "ms", ""));
        measurements.Add(new("cluster.frozen_excess.p50.ms", Statistics.Median(frozen.Select(time => time.Ours)), "ms", "at most 150"));
        measurements.Add(new("cluster.frozen_excess.peer.p50.ms", Statistics.Median(frozen.Select(time => time.Peer)), "ms", ""));
        measurements.Add(new("cluster.other_shards.max.ms", others.Max(), "ms", "at most 80"));
        measurements.AddRange(await SwitchOverAsync(cluster, writer, rounds));
        measurements.AddRange(await ReshardAsync(cluster, writer));
        return new SuiteResult(measurements);
    }

    private static async Task<Measurement> LeasesAsync(RedisDeployment one, RedisDeployment many, int rounds, TimeSpan length)
    {
        await using var onOne = new RedisLeaseProvider(one, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);
        await using var onMany = new RedisLeaseProvider(many, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);
        return await RatioAsync("lease", rounds, length, () => LeaseAsync(onOne), () => LeaseAsync(onMany));

        static async Task LeaseAsync(RedisLeaseProvider leases)
        {
            await using var lease = await leases.AcquireAsync("benchmark:lease");
        }
    }

    private static async Task<Measurement> DeliveryAsync(RedisDeployment one, RedisDeployment many, int rounds, TimeSpan length)
    {
        await using var onOne = await ConsumerAsync(one);
        await using var onMany = await ConsumerAsync(many);
        return await RatioAsync("delivery", rounds, length, onOne.DeliverAsync, onMany.DeliverAsync);

        static async Task<Delivery> ConsumerAsync(RedisDeployment deployment)
        {
            var delivery = new Delivery(deployment);
            await delivery.DeliverAsync();
            return delivery;
        }
    }

    /// <summary>Measures an operation alternately on a single primary and on the cluster, after a warm-up round.</summary>
    private static async Task<Measurement> RatioAsync(
        string what, int rounds, TimeSpan length, Func<Task> onOneAsync, Func<Task> onManyAsync)
    {
        var ratios = new List<double>();
        await Round.InTurnAsync(length, onOneAsync, onManyAsync);
        for (var round = 0; round < rounds; round++)
        {
            var times = await Round.InTurnAsync(length, onOneAsync, onManyAsync);
            var (one, many) = (Statistics.Median(times[0]), Statistics.Median(times[1]));
            ratios.Add(many / one);
            Console.WriteLine($"  {what}: p50 {many * 1000:0} us, on one primary {one * 1000:0} us");
        }
        return new($"cluster.{what}.p50.ratio", Statistics.Median(ratios), "1", "at most 1.15");
    }

    /// <summary>
    /// Compares the CPU time that Redis needs per order on a cluster and on a Sentinel deployment. The Sentinel deployment is measured with
    /// the default number of partitions, and with the same number as on the cluster.
    /// </summary>
    private static async Task<IReadOnlyList<Measurement>> OrdersAsync(int rounds, TimeSpan length)
    {
        await using var onOne = await OrderSystem.StartAsync(null, partitions: 1);
        await using var divided = await OrderSystem.StartAsync(null, Partitions);
        await using var onMany = await OrderSystem.StartOnClusterAsync(Partitions);
        (string Name, OrderSystem System, List<double> Costs)[] all =
            [("Sentinels", onOne, []), ($"Sentinels in {Partitions} partitions", divided, []), ("the cluster", onMany, [])];
        var next = 0;
        foreach (var (_, system, _) in all)
        {
            await system.AddProductsAsync(0, Products);
            await OrderAsync(system);
        }
        for (var round = 0; round < rounds; round++)
        {
            foreach (var (name, system, costs) in round % 2 == 0 ? all : all.Reverse())
            {
                var before = await CostsAsync(system);
                var orders = await OrderAsync(system);
                var after = await CostsAsync(system);
                costs.Add((after.Cpu - before.Cpu) / orders * 1e6);
                Console.WriteLine($"  orders on {name}: {orders}, {costs[^1]:0} us of Redis each");
                if (round == 0)
                {
                    Console.WriteLine($"    {after.Profile(before, orders)}");
                }
            }
        }
        var medians = all.Select(s => Statistics.Median([.. s.Costs])).ToArray();
        return
        [
            new("cluster.order.cpu.ratio", medians[2] / medians[0], "1", "at most 1.5"),
            new("cluster.order.partitioned.cpu.ratio", medians[2] / medians[1], "1", ""),
            new("cluster.order.cpu.us", medians[2], "us", ""),
        ];

        async Task<int> OrderAsync(OrderSystem system)
        {
            var orders = (await Round.RunAsync(Customers, length,
                _ => system.OrderAsync(system.Ours, Interlocked.Increment(ref next) % Products))).Count;
            await system.SettleAsync();
            return orders;
        }

        static async Task<OrderCosts> CostsAsync(OrderSystem system)
            => (await Task.WhenAll(system.Primaries.Select(OrderCosts.ReadAsync))).Aggregate((a, b) => a + b);
    }

    /// <summary>
    /// Returns the milliseconds from the promotion of a replica to the next successful write: for our routing, and for the cluster mode
    /// of StackExchange.Redis in the same failover. The latter checks the topology each second, instead of its default of each minute.
    /// </summary>
    private static async Task<(double Ours, double Peer)> FailOverAsync(
        LocalCluster cluster, RedisDeployment deployment, int shard, List<double> others, Action<RedisNode> hurt,
        Func<RedisNode, Task> healAsync)
    {
        var slot = (shard % cluster.Topology.Primaries.Count * RedisClusterTopology.SlotCount / cluster.Topology.Primaries.Count) + 10;
        var (key, other) = (KeyIn(slot), KeyIn((slot + (RedisClusterTopology.SlotCount / 2)) % RedisClusterTopology.SlotCount));
        var primary = await cluster.PrimaryOfAsync(slot);
        var replica = cluster.Topology.Nodes.First(
            n => n != primary && RedisClusterTopology.ShardOf(n) == RedisClusterTopology.ShardOf(primary));
        await using var peer = await ConnectionMultiplexer.ConnectAsync($"{cluster.Topology.PlainConnectionString},configCheckSeconds=1");
        await using var ofPeer = WriteLoad.Start(PerSecond, id => peer.GetDatabase().SetAddAsync(key, id));
        await using var load = WriteLoad.Start(PerSecond, id => deployment.EvaluateAsync(Scripts.Add, [key], [id]));
        await using var beside = WriteLoad.Start(PerSecond / 4, id => deployment.EvaluateAsync(Scripts.Add, [other], [id]));
        await Task.Delay(s_calm);
        var lost = Stopwatch.GetTimestamp();
        hurt(primary);
        var accepts = await AcceptsAsync(cluster, replica, key);
        var first = await load.FirstSuccessAsync(accepts, s_bound);
        await Task.Delay(s_calm);
        await load.StopAsync();
        await beside.StopAsync();
        var firstOfPeer = await ofPeer.FirstSuccessAsync(accepts, 3 * s_bound);
        await ofPeer.StopAsync();
        await healAsync(primary);
        await cluster.WaitUntilCompleteAsync();
        others.Add(beside.Samples.Max(s => s.Milliseconds));
        var (blackout, excess) = (Stopwatch.GetElapsedTime(lost, first.Ended).TotalMilliseconds,
            Stopwatch.GetElapsedTime(accepts, first.Ended).TotalMilliseconds);
        Console.WriteLine($"  {primary.Name} lost: a write after {blackout:0} ms, {excess:0} ms after {replica.Name} accepts, "
            + $"{load.Samples.Count(s => s.Failed)} failed; another shard's longest {others[^1]:0} ms");
        var peerExcess = Stopwatch.GetElapsedTime(accepts, firstOfPeer.Ended).TotalMilliseconds;
        Console.WriteLine($"    StackExchange.Redis: {peerExcess:0} ms after the promotion, {ofPeer.Samples.Count(s => s.Failed)} failed");
        return (excess, peerExcess);
    }

    /// <summary>Returns the time at which a node starts to accept writes.</summary>
    private static async Task<long> AcceptsAsync(LocalCluster cluster, RedisNode node, RedisKey key)
    {
        using var bound = new CancellationTokenSource(s_bound);
        await using var connection = node.Address.Link(null, null);
        while (true)
        {
            try
            {
                await connection.ExecuteAsync(bound.Token, "SADD", (string)key!, "probe");
                return Stopwatch.GetTimestamp();
            }
            catch (RedisServerException)
            {
                // A replica first replies with MOVED, and then with CLUSTERDOWN until its promotion is complete.
                await Task.Delay(1, bound.Token);
            }
        }
    }

    private static async Task<IReadOnlyList<Measurement>> SwitchOverAsync(LocalCluster cluster, DurableWriter writer, int rounds)
    {
        var (longest, failed) = (0.0, 0);
        var options = ConfigurationOptions.Parse(cluster.Topology.PlainConnectionString);
        for (var round = 0; round < rounds; round++)
        {
            var key = KeyIn((round % 3 * RedisClusterTopology.SlotCount / 3) + 10);
            await using var load = WriteLoad.Start(
                PerSecond, id => writer.EvaluateAsync(Scripts.Add, [key], [id], Durability.Replica, default));
            await Task.Delay(s_calm);
            await new PlannedSwitchover(options, NullLogger<PlannedSwitchover>.Instance).RunForShardAsync(key);
            await Task.Delay(s_calm);
            await load.StopAsync();
            await cluster.WaitUntilCompleteAsync();
            longest = Math.Max(longest, load.Samples.Max(s => s.Milliseconds));
            failed += load.Samples.Count(s => s.Failed);
            Console.WriteLine($"  switchover: longest write {load.Samples.Max(s => s.Milliseconds):0} ms, {load.Samples.Count(s => s.Failed)} failed");
        }
        return [new("cluster.planned.max_wait.ms", longest, "ms", "at most 150"), new("cluster.planned.failed", failed, "1", "0")];
    }

    /// <summary>Moves 1,000 slots while clients send 100 durable writes per second to some of them.</summary>
    private static async Task<IReadOnlyList<Measurement>> ReshardAsync(LocalCluster cluster, DurableWriter writer)
    {
        var (from, to) = (await cluster.PrimaryOfAsync(0), await cluster.PrimaryOfAsync(RedisClusterTopology.SlotCount - 1));
        var keys = Enumerable.Range(0, 20).Select(i => KeyIn(i * SlotsToMove / 20)).ToArray();
        await using var load = WriteLoad.Start(
            100, id => writer.EvaluateAsync(Scripts.Add, [keys[id % keys.Length]], [id], Durability.Replica, default));
        await Task.Delay(s_calm);
        await Parallel.ForAsync(0, SlotsToMove, new ParallelOptions { MaxDegreeOfParallelism = SlotsAtATime },
            async (slot, token) => await cluster.MoveSlotAsync(slot, from, to, token));
        await Task.Delay(s_calm);
        await load.StopAsync();
        return
        [
            new("cluster.reshard.failed", load.Samples.Count(s => s.Failed), "1", "0"),
            new("cluster.reshard.max_wait.ms", load.Samples.Max(s => s.Milliseconds), "ms", "at most 500"),
        ];
    }

    private static RedisKey KeyIn(int wanted) => KeySlot.AnyKey(slot => slot == wanted);

    /// <summary>
    /// Measures the delivery of single events: appends an event and waits until a consumer group with default options handles it.
    /// </summary>
    private sealed class Delivery : IAsyncDisposable
    {
        private readonly CancellationTokenSource _stopping = new();
        private readonly StreamClient _client;
        private readonly Task _consuming;
        private TaskCompletionSource _handled = new();
        private long _number;

        public Delivery(RedisDeployment deployment)
        {
            _client = new StreamClient(deployment);
            _consuming = _client.ConsumeAsync("{delivery}", "g", _ => _handled.TrySetResult(), _stopping.Token);
        }

        public async Task DeliverAsync()
        {
            _handled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await _client.EventsOf("{delivery}").PublishAsync(BenchmarkEvent.Now(_number++));
            await _handled.Task.WaitAsync(s_bound);
        }

        public async ValueTask DisposeAsync()
        {
            await _stopping.CancelAsync();
            await _consuming;
            _stopping.Dispose();
        }
    }
}
