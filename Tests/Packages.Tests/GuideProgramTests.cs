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

    [Fact]
    public async Task Tutorial_program_gives_a_seat_to_one_buyer()
    {
        var url = ShopServices.NewUrl();
        var program = await packages.BuildExampleAsync("web", "Seats");
        await using var service = ServiceProcess.StartDotNet(program, new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ASPNETCORE_URLS"] = url,
        });
        using var http = new HttpClient { BaseAddress = new Uri(url), Timeout = TimeSpan.FromMinutes(2) };
        await Eventually.HoldsAsync(() => http.GetAsync("/"), "the service answers");
        var answers = await Task.WhenAll(Enumerable.Range(0, 5).Select(n => http.SendAsync(
            new(HttpMethod.Post, $"/seats/A1/hold?buyer={n}") { Headers = { { "Idempotency-Key", IdempotencyKey.Of($"{n}") } } })));

        Assert.Equal([200, 409, 409, 409, 409], answers.Select(answer => (int)answer.StatusCode).Order());
    }
}
