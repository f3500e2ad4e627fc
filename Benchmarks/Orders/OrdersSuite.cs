namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Compares the whole shop, with and without replicas, with a small shop on PostgreSQL and Wolverine. That peer first runs without
/// standbys, and then with two. Throughput includes the payment, the stock and the email of each order. The twin does the same
/// work as the peer on our library, and takes its turns in the rounds with replicas. A quick run has only those rounds.
/// </summary>
internal sealed class OrdersSuite : ISuite
{
    public string Name => "orders";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        // A shop needs about half a minute of load until .NET has optimized its code. Its last batches take up to 1.4 s, which is
        // less than 5% of such a round.
        var length = TimeSpan.FromSeconds(quick ? 10 : 30);
        var turns = quick ? 2 : 6;
        var program = await SqlShopSystem.BuildAsync();
        await using var peer = new SqlShopSystem();
        await using var twin = new TwinSystem();
        await Task.WhenAll(peer.StartAsync(program), twin.StartAsync(program));
        await Task.WhenAll(SmallShopTests.RunAsync(peer), SmallShopTests.RunAsync(twin));
        Console.WriteLine("  the peer and its twin have passed the same tests");
        await using var shop = await OrderSystem.StartWithReplicasAsync();
        await Comparison.WarmUpAsync(length, twin, shop, peer);
        var unreplicated = quick ? [] : await CompareWithoutStandbysAsync(turns, length, shop, peer);

        await peer.AddStandbysAsync(2);
        var before = await shop.ReadCostsAsync();
        var replicated = await Comparison.MeasureThroughputAsync(turns, length, shop, peer, twin);
        var after = await shop.ReadCostsAsync();
        var orders = replicated.CountOrders(shop);

        return new SuiteResult(
        [
            new("orders.replicated.ratio", replicated.Throughput(shop) / replicated.Throughput(peer), "1"),
            new("twin.replicated.ratio", replicated.Throughput(twin) / replicated.Throughput(peer), "1"),
            new("orders.replicated.throughput", replicated.Throughput(shop), "1/s"),
            new("twin.replicated.throughput", replicated.Throughput(twin), "1/s"),
            new("peer.replicated.throughput", replicated.Throughput(peer), "1/s"),
            new("orders.redis_commands", (after.Commands - before.Commands) / orders, "1"),
            new("orders.redis_input_bytes", (after.InputBytes - before.InputBytes) / orders, "B"),
            new("last_batches.replicated.max", replicated.MaxLastBatchesPercent, "%"),
            .. unreplicated,
        ]);
    }

    private static async Task<Measurement[]> CompareWithoutStandbysAsync(int turns, TimeSpan length, OrderSystem shop, SqlShopSystem peer)
    {
        await using var oneServer = await OrderSystem.StartOnOneServerAsync();
        await Comparison.WarmUpAsync(length, oneServer);
        var unreplicated = await Comparison.MeasureThroughputAsync(turns, length, shop, peer, oneServer);
        var single = await Comparison.MeasureLatencyAsync(turns, shop, peer);
        return
        [
            new("orders.unreplicated.ratio", unreplicated.Throughput(oneServer) / unreplicated.Throughput(peer), "1"),
            new("orders.mixed.ratio", unreplicated.Throughput(shop) / unreplicated.Throughput(peer), "1"),
            new("orders.mixed.p50.ratio", single.P50(shop) / single.P50(peer), "1"),
            new("peer.unreplicated.throughput", unreplicated.Throughput(peer), "1/s"),
            new("peer.unreplicated.p50.ms", single.P50(peer), "ms"),
            new("last_batches.unreplicated.max", unreplicated.MaxLastBatchesPercent, "%"),
        ];
    }
}
