using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;

namespace AspireRedis.Benchmarks.Clusters;

/// <summary>The simulated load on a cluster's shards.</summary>
/// <param name="Busiest">The utilisation of the busiest shard. Above 1, its queue grows without limit.</param>
/// <param name="Wait">The 99th percentile of the time that an order waits for busy shards before the response.</param>
internal sealed record ShardLoad(double Busiest, TimeSpan Wait)
{
    private const int PartitionCount = 64;
    private const int Products = 10_000;

    // On a Sentinel deployment, an order of an earlier shop in Lua took 275 us of the primary's CPU time. A cluster is assumed to need
    // 25% more. This time is divided into four equal steps: two before the response and two after it. Two of the steps run on the product's
    // shard.
    private static readonly TimeSpan s_step = TimeSpan.FromMicroseconds(275 * 1.25 / 4);

    /// <summary>
    /// Simulates orders that arrive at random times (a Poisson process) for random products. As in Redis, each shard runs one command at a
    /// time. Network latency is ignored. The same arguments give the same result.
    /// </summary>
    /// <param name="shards">The number of shards, which all have the same number of slots.</param>
    /// <param name="perSecond">The number of orders per second.</param>
    /// <param name="time">The simulated time.</param>
    public static ShardLoad Simulate(int shards, int perSecond, TimeSpan time)
    {
        var random = new Random(1);
        var products = new Partitions("products", PartitionCount);
        var (ofOrders, ofProducts) = (ShardsOf(new Partitions("orders", PartitionCount)), ShardsOf(products));
        var shardOfProduct = Enumerable.Range(0, Products)
            .Select(n => ofProducts[products.NumberOf(string.Create(CultureInfo.InvariantCulture, $"sku-{n}"))]).ToArray();
        var steps = new PriorityQueue<Order, double>();
        for (var at = 0.0; (at += -Math.Log(1 - random.NextDouble()) / perSecond) < time.TotalSeconds;)
        {
            steps.Enqueue(new Order(shardOfProduct[random.Next(Products)], ofOrders[random.Next(PartitionCount)]), at);
        }
        var (free, work) = (new double[shards], new double[shards]);
        var waits = new List<double>(steps.Count);
        while (steps.TryDequeue(out var order, out var now))
        {
            var shard = order.NextShard;
            var begins = Math.Max(now, free[shard]);
            free[shard] = begins + s_step.TotalSeconds;
            work[shard] += s_step.TotalSeconds;
            if (order.Done(begins - now))
            {
                waits.Add(order.Waited);
            }
            if (!order.IsOver)
            {
                steps.Enqueue(order, free[shard]);
            }
        }
        return new ShardLoad(work.Max() / time.TotalSeconds, TimeSpan.FromSeconds(Statistics.Percentile(waits, 0.99)));

        int[] ShardsOf(Partitions partitions) => [.. Enumerable.Range(0, PartitionCount)
            .Select(n => KeySlot.Of(partitions.TagOf(n)) * shards / RedisClusterTopology.SlotCount)];
    }

    /// <summary>
    /// An order with four steps: reserve the items, place the order, handle the payment and the email, and count the sale.
    /// </summary>
    private sealed class Order(int productShard, int orderShard)
    {
        private const int Answered = 2;
        private const int Over = 4;

        private int _done;

        public int NextShard => _done is 0 or Over - 1 ? productShard : orderShard;

        public bool IsOver => _done == Over;

        /// <summary>Gets the time that the order waited for busy shards before its response, in seconds.</summary>
        public double Waited { get; private set; }

        /// <returns>Whether the customer receives the response after this step.</returns>
        public bool Done(double waited)
        {
            Waited += _done < Answered ? waited : 0;
            return ++_done == Answered;
        }
    }
}
