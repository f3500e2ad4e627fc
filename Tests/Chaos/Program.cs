using AspireRedis.Chaos;
using AspireRedis.Chaos.Faults;
using AspireRedis.Chaos.LockHistory;
using AspireRedis.Chaos.Regions;
using AspireRedis.Chaos.Report;
using AspireRedis.Chaos.Soak;
using AspireRedis.Chaos.TransactionHistory;

if (args is ["region-drill", .. var drill])
{
    return await RegionDrillProgram.RunAsync(drill);
}
if (args is ["lock-history", .. var history])
{
    return await LockHistoryProgram.RunAsync(history);
}
if (args is ["transaction-history", .. var transactions])
{
    return await TransactionHistoryProgram.RunAsync(transactions);
}
if (args is ["soak", .. var soak])
{
    return await SoakProgram.RunAsync(soak);
}

return await Arguments.RunAsync(() => ChaosOptions.Parse(args), ChaosOptions.Usage, RunAsync);

static Task<int> RunAsync(ChaosOptions options) => KeptDirectory.RunAsync("aspire-redis-chaos-", async (directory, stopping) =>
{
    Console.WriteLine($"{options.Faults} faults, seed {options.Seed}, {options.Topology}, durability {options.Durability}, "
        + $"partitions {options.Partitions}, appendfsync {options.Fsync}; "
        + $"data and logs in {directory}");
    var result = await ChaosRun.RunAsync(
        FaultPlan.Create(options.Seed, options.Faults, options.Kinds), options.Seed, options.Rate, options.Durability,
        options.Partitions, options.Topology, directory, new ConsoleProgress(Console.Out, options.Faults), stopping,
        fsync: options.Fsync);
    ResultTable.Write(Console.Out, result);
    if (options.Json is not null)
    {
        await ResultJson.WriteAsync(options.Json, options, result);
    }
    if (options.Plot is not null)
    {
        await Timeline.WriteAsync(options.Plot, result);
    }
    Console.WriteLine();
    Console.WriteLine(result.Violations.Count == 0
        ? $"No violations with {result.Faults.Count} faults, {result.Acknowledgements.Count} acknowledged orders. "
            + $"The longest time without an order was {result.Faults.Max(fault => fault.Silence).TotalSeconds:0.0} s."
        : $"{result.Violations.Count} violations. To repeat the faults, use --seed {options.Seed}. Data and logs are kept in {directory}");
    return result.Violations.Count == 0;
});
