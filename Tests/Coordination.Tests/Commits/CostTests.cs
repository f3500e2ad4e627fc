using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits;

/// <summary>Counts the bytes and commands of one caller, with one replica, so that each new check shows its price.</summary>
/// <remarks>The limits are about a tenth above the counts, because the service also works in the background.</remarks>
public sealed class CostTests(ITestOutputHelper output)
{
    private static readonly Dictionary<string, double> s_limits = new()
    {
        ["read.c1.allocated"] = 3_500,
        ["read.c1.commands"] = 1.5,
        ["commit.c1.allocated"] = 29_000,
        ["commit.c1.commands"] = 14.5,
        ["delivery.c1.allocated"] = 102_000,
        ["delivery.c1.commands"] = 76,
        ["lock.c1.allocated"] = 14_000,
        ["lock.c1.commands"] = 14.5,
    };

    [Fact]
    public async Task Read_commit_delivery_and_lock_stay_within_their_bytes_and_commands()
    {
        Assert.SkipUnless(BuiltProject.Configuration == "Release", "A build for debugging allocates more.");
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });

        // Otherwise, the counts would depend on the moment at which the runtime optimizes a method.
        var environment = new Dictionary<string, string?> { ["DOTNET_TieredCompilation"] = "0" };
        string[] arguments = [servers.ConnectionString, "1", "0", "0", "read", "commit", "delivery", "lock"];
        await using var service = ServiceProcess.StartDotNet(BuiltProject.Path("Benchmarks/Costs"), environment, arguments);
        var exitCode = await service.WaitForExitAsync(TimeSpan.FromMinutes(5));

        output.WriteLine(service.Output);
        Assert.Equal(0, exitCode);
        var counts = service.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' '))
            .ToDictionary(words => words[0], words => double.Parse(words[1], CultureInfo.InvariantCulture));
        Assert.All(s_limits, limit => Assert.InRange(counts[limit.Key], 1, limit.Value));
    }
}
