using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Builds the smallest example of each guide as its reader would, and runs it with a real server.</summary>
[Collection(PackedPackagesCollection.Name)]
public sealed class GuideProgramTests(PackedPackages packages, RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData("Locks", "A has the fencing token", "B has the fencing token")]
    [InlineData("Events", "Charging 49.90 for order-7.")]
    [InlineData("Transactions", "sold to", "sold out")]
    [InlineData("EventSourcing", "1: WalletOpened, balance 0", "2: Deposited, balance 80", "3: Spent, balance 50")]
    [InlineData("Projections", "City = Oslo, Status = delivered", "Grams = 800")]
    public async Task Smallest_example_prints_what_its_guide_says(string name, params string[] expectedTexts)
    {
        var dll = await packages.BuildExampleAsync("console", name);

        // Without this, the decimal separator would depend on the machine.
        var environment = new Dictionary<string, string?> { ["DOTNET_SYSTEM_GLOBALIZATION_INVARIANT"] = "1" };
        string[] arguments = [$"--ConnectionStrings:redis={redis.ConnectionString}"];
        await using var program = ServiceProcess.StartDotNet(dll, environment, arguments);

        foreach (var text in expectedTexts)
        {
            await program.WaitForOutputAsync(text);
        }
    }
}
