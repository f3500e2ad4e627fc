using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Packages.Tests;

/// <summary>Follows the guides as a reader would: builds their web services, and sends their requests.</summary>
[Collection(PackedPackagesCollection.Name)]
public sealed class GuideServiceTests(PackedPackages packages, SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    private readonly HttpClient _http = new() { BaseAddress = new Uri($"http://127.0.0.1:{PortAllocator.Next()}") };

    [Fact]
    public async Task Failover_example_stores_a_voucher()
    {
        await using var service = await StartAsync(await packages.BuildExampleAsync("web", "Failover"));

        using var response = await _http.PutAsync("/vouchers/7?euros=50", content: null);

        response.EnsureSuccessStatusCode();
        Assert.Equal("""{"euros":50}""", await _http.GetStringAsync("/vouchers/7"));
    }

    [Fact]
    public async Task Saga_example_refunds_a_purchase_that_cannot_be_shipped()
    {
        await using var service = await StartAsync(await packages.BuildExampleAsync("web", "Saga"));

        using var response = await _http.PutAsync("/purchases/7?city=Atlantis", content: null);

        await service.WaitForOutputAsync("Charged");
        await service.WaitForOutputAsync("Refunded");
        Assert.Contains("Atlantis", await _http.GetStringAsync("/purchases/7"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Outbox_example_writes_an_invoice_for_a_sale()
    {
        var dll = await packages.BuildExampleAsync(
            "web", "Outbox", ("AspireRedis.EntityFrameworkCore", packages.Version), ("Microsoft.EntityFrameworkCore.Sqlite", "11.0.1"));
        await using var service = await StartAsync(dll);

        using var response = await _http.PostAsync("/sales?sku=chair", content: null);

        await Eventually.TrueAsync(async () => await _http.GetStringAsync("/invoices") != "[]", "the invoice exists");
    }

    // This example needs two regions to run. Regions.Tests covers the calls that it makes.
    [Fact]
    public Task Region_example_compiles() => packages.BuildExampleAsync("web", "Region", ("AspireRedis.Regions", packages.Version));

    private async Task<ServiceProcess> StartAsync(string dll)
    {
        string[] arguments = [$"--ConnectionStrings:redis={redis.ConnectionString}", $"--urls={_http.BaseAddress}"];
        var service = ServiceProcess.StartDotNet(dll, arguments: arguments);
        try
        {
            await service.WaitForOutputAsync("Now listening");
            return service;
        }
        catch
        {
            await service.DisposeAsync();
            throw;
        }
    }
}
