namespace AspireRedis.Benchmarks.Orders;

/// <summary>The rounds of several shops that were measured in turns.</summary>
internal sealed class Comparison
{
    private const int ManyCustomers = 16;

    // The last batches do not affect latency, so these rounds can be short.
    private static readonly TimeSpan s_latencyRound = TimeSpan.FromSeconds(3);

    private readonly List<(IShop Shop, OrderRound Round)> _rounds = [];

    /// <summary>Gets the largest share of a round that its last batches took, in percent.</summary>
    public double MaxLastBatchesPercent => _rounds.Max(entry => entry.Round.LastBatchesPercent);

    public static Task WarmUpAsync(TimeSpan length, params IShop[] shops) => RunAsync("warm-up", turns: 1, ManyCustomers, length, shops);

    public static Task<Comparison> MeasureThroughputAsync(int turns, TimeSpan length, params IShop[] shops)
        => RunAsync($"{ManyCustomers} customers", turns, ManyCustomers, length, shops);

    public static Task<Comparison> MeasureLatencyAsync(int turns, params IShop[] shops)
        => RunAsync("1 customer", turns, customers: 1, s_latencyRound, shops);

    /// <summary>Returns the mean of a shop's orders per second.</summary>
    public double Throughput(IShop shop) => RoundsOf(shop).Average(round => round.PerSecond);

    /// <summary>Returns the median duration of a shop's requests in milliseconds.</summary>
    public double P50(IShop shop) => Statistics.Median(RoundsOf(shop).SelectMany(round => round.Times));

    public int CountOrders(IShop shop) => RoundsOf(shop).Sum(round => round.Times.Count);

    private static async Task<Comparison> RunAsync(string title, int turns, int customers, TimeSpan length, IShop[] shops)
    {
        var comparison = new Comparison();
        var order = shops.ToList();
        for (var turn = 0; turn < turns; turn++)
        {
            foreach (var shop in order)
            {
                var round = await shop.RunRoundAsync(customers, length);
                comparison._rounds.Add((shop, round));
                Console.WriteLine($"  {title}, {shop.Name}: {round}");
            }

            // If the machine's speed drifts, the reverse order lets it affect all shops equally.
            order.Reverse();
        }
        return comparison;
    }

    private IEnumerable<OrderRound> RoundsOf(IShop shop) => _rounds.Where(entry => entry.Shop == shop).Select(entry => entry.Round);
}
