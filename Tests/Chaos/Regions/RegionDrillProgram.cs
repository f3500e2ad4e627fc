using AspireRedis.Chaos.Regions.Faults;

namespace AspireRedis.Chaos.Regions;

/// <summary>The program behind <c>eng/region drill</c>.</summary>
internal static class RegionDrillProgram
{
    public static Task<int> RunAsync(IReadOnlyList<string> arguments)
        => Arguments.RunAsync(() => RegionDrillOptions.Parse(arguments), RegionDrillOptions.Usage, RunAsync);

    private static Task<int> RunAsync(RegionDrillOptions options)
        => KeptDirectory.RunAsync("aspire-redis-drill-", async (directory, stopping) =>
        {
            if (options.BackupOrders > 0)
            {
                Console.Error.WriteLine($"Backup of {options.BackupOrders} orders, seed {options.Seed}; data and logs in {directory}");
                var backup = await BackupDrill.RunAsync(options, directory, Console.Error, stopping);
                await WriteAsync(options, backup.Json(), stopping);
                Console.Error.WriteLine($"{backup.Orders} orders were restored in {backup.RestoreS:0.0} s, with {backup.Violations.Count} violations.");
                return backup.IsGood;
            }
            if (options.Faults > 0)
            {
                Console.Error.WriteLine($"{options.Faults} faults, seed {options.Seed}, {options.Rate} customers per second; data and logs in {directory}");
                var faults = await RegionFaultDrill.RunAsync(options, directory, Console.Error, stopping);
                await WriteAsync(options, faults.Json(options), stopping);
                Console.Error.WriteLine($"{faults.Acknowledged} orders, {faults.Violations.Count} violations. "
                    + $"Lost regions had not replicated {faults.Faults.Sum(fault => fault.Lost)} orders.");
                return Judged(faults.IsGood);
            }
            Console.Error.WriteLine($"{options.Switches} switches, {options.Promotions} losses, seed {options.Seed}, {options.Rate} customers per second; data and logs in {directory}");
            var result = await RegionDrill.RunAsync(options, directory, Console.Error, stopping);
            await WriteAsync(options, result.Json(options), stopping);
            Console.Error.WriteLine(result.Summarize());
            return Judged(result.IsGood);

            bool Judged(bool isGood)
            {
                if (!isGood)
                {
                    Console.Error.WriteLine($"A guarantee was broken. Data and logs are kept in {directory}");
                }
                return isGood;
            }
        });

    private static async Task WriteAsync(RegionDrillOptions options, string json, CancellationToken stopping)
    {
        Console.WriteLine(json);
        if (options.Json is not null)
        {
            await File.WriteAllTextAsync(options.Json, json, stopping);
        }
    }
}
