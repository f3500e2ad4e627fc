using System.Diagnostics;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>The result of a round of orders. All costs are per order, and include the payment and the mail.</summary>
/// <param name="Times">The duration of each request in milliseconds.</param>
/// <param name="PerSecond">The number of orders per second, until the last mail was written.</param>
/// <param name="RedisCpu">The processor time of the primary in microseconds.</param>
/// <param name="RedisCommands">The number of Redis commands.</param>
/// <param name="RedisBytes">The additional memory of the primary in bytes.</param>
/// <param name="RedisProfile">The most frequent Redis commands.</param>
/// <param name="ServiceCpu">The processor time of each service of the shop in microseconds.</param>
internal sealed record OrderRound(IReadOnlyList<double> Times, double PerSecond, double RedisCpu, double RedisCommands, double RedisBytes,
    string RedisProfile, IReadOnlyList<(string Name, double Microseconds)> ServiceCpu)
{
    /// <summary>The number of products that are ordered in turns.</summary>
    public const int Products = 20;

    /// <summary>Gets the bytes that the primary has received.</summary>
    public double RedisInputBytes { get; init; }

    /// <summary>Lets customers order for a given time, and waits until the shop has sent all mails.</summary>
    /// <param name="system">The services.</param>
    /// <param name="url">The endpoint for orders, either of the shop or of a service that sends no mails.</param>
    /// <param name="customers">The number of concurrent customers.</param>
    /// <param name="length">The time during which customers order.</param>
    public static async Task<OrderRound> RunAsync(OrderSystem system, Uri url, int customers, TimeSpan length)
    {
        // Without this, the mails and costs of earlier orders would count in this round.
        await system.SettleAsync();
        var next = 0;
        var (services, before) = (system.ServiceCosts(), await OrderCosts.ReadAsync(system.Server));
        var began = Stopwatch.GetTimestamp();
        var times = await Round.RunAsync(customers, length, _ => system.OrderAsync(url, Interlocked.Increment(ref next) % Products));
        await system.SettleAsync();
        var elapsed = Stopwatch.GetElapsedTime(began);
        var after = await OrderCosts.ReadAsync(system.Server);
        double orders = times.Count;
        return new OrderRound(times, orders / elapsed.TotalSeconds, (after.Cpu - before.Cpu) / orders * 1e6,
            (after.Commands - before.Commands) / orders, (after.Memory - before.Memory) / orders, after.Profile(before, times.Count),
            [.. system.ServiceCosts().Zip(services, (now, then) => (now.Name, (now.Seconds - then.Seconds) / orders * 1e6))])
        {
            RedisInputBytes = (after.InputBytes - before.InputBytes) / orders,
        };
    }
}
