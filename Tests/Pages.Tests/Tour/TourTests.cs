using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Tour;

/// <summary>Walks through the shop as a new user does. No fault is injected, so no page may report a problem.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class TourTests(Chromium chromium, ITestOutputHelper output) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public Task Shop_with_Sentinels_has_no_blemish() => TourAsync(maxIdleRate: 150);

    [ProgramFact(RequiredProgram.Chromium)]
    public Task Shop_with_a_cluster_has_no_blemish() => TourAsync(maxIdleRate: 500, "--Redis:Topology=cluster");

    [ContainerFact]
    public Task Shop_in_containers_has_no_blemish() => TourAsync(maxIdleRate: 150, "--Redis:Mode=container");

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Shop_with_regions_has_no_blemish_before_and_after_a_switch()
    {
        await using var shop = new RunningShop("--Redis:Regions=true");
        await shop.WaitUntilStartedAsync();
        await AssertIdleAsync(shop, maxRate: 2_000);
        await using var visitor = await CreateVisitorAsync();
        var us = shop["ORDERS_URL"];
        var eu = shop["ORDERS_URL_STANDBY"];
        await WalkAsync(visitor, shop, us);
        var shopOfUs = await visitor.OpenShopAsync(us);
        var shopOfEu = await visitor.OpenShopAsync(eu);
        var operationsOfEu = await visitor.OpenAsync($"{eu}/operations/");
        await visitor.ExpectStandbyNoticeAsync(shopOfEu, activeRegion: "us");
        await visitor.ExpectStandbyNoticeAsync(operationsOfEu, activeRegion: "us");
        await operationsOfEu.CloseAsync();
        await AssertNoProblemAsync(visitor, shop);

        var (exitCode, result) = await shop.RunToolAsync("region", "switch");

        Assert.True(exitCode == 0, result);
        Assert.StartsWith("eu is the active region", Assert.Single(result.Trim().Split('\n')), StringComparison.Ordinal);
        await visitor.ExpectStandbyNoticeAsync(shopOfUs, activeRegion: "eu");
        await Expect(shopOfEu.Locator("#region-text")).ToContainTextAsync("eu is the active region");
        await shopOfUs.CloseAsync();
        await shopOfEu.CloseAsync();
        var dashboard = await visitor.OpenAsync(shop["DASHBOARD_URL"]);
        await Visitor.ExpectRowAsync(dashboard, "redis-regions", "active: eu, standby: us, in sync");
        await dashboard.CloseAsync();
        await RunCommandAsync(visitor, shop, "orders-api", "Start a sale");
        await RunCommandAsync(visitor, shop, "inventory-api", "Rebuild the sales figures");
        await WalkAsync(visitor, shop, eu);
        await visitor.ExpectStandbyNoticeAsync(await visitor.OpenAsync($"{us}/operations/"), activeRegion: "eu");
        await AssertNoProblemAsync(visitor, shop);
    }

    private static async Task WalkAsync(Visitor visitor, RunningShop shop, string orders)
    {
        var page = await visitor.OpenShopAsync(orders);
        await Visitor.SellSofasAsync(page);

        // The buyers of one instance share a place in the queue in Redis. All three pages must still count each of them.
        var sale = Visitor.SellSofasAsync(page);
        await Task.WhenAll(
            sale,
            ExpectWaitersOnLocksTabAsync(orders),
            Expect(page.Locator("#leases tr", new() { HasText = "sofa" }).Locator("td").Last).ToContainTextAsync(new Regex(@"\d\d")));
        var dashboard = await visitor.OpenAsync(shop["DASHBOARD_URL"]);
        await Visitor.ExpectRowAsync(dashboard, "redis-locks", @"waiters (\d+ \(peak )?\d\d\)? for \S*sofa");
        await page.CloseAsync();

        await visitor.VisitOperationsAsync(orders);
        var links = await visitor.FollowLinksAsync(dashboard);
        Assert.Contains($"{orders}/operations/#locks", links);
        Assert.Contains($"{shop["INVENTORY_URL"]}/scalar", links);
        Assert.Contains($"{shop["NOTIFICATIONS_URL"]}/health", links);
        await dashboard.CloseAsync();
    }

    private static async Task ExpectWaitersOnLocksTabAsync(string orders)
    {
        using var http = new HttpClient();
        await Eventually.TrueAsync(
            async () =>
            {
                var locks = await http.GetFromJsonAsync<JsonElement>($"{orders}/operations/api/locks");
                return locks.GetProperty("items").EnumerateArray().Any(item => item.GetProperty("status").GetProperty("waiting").GetInt32() >= 10);
            },
            "the page for operators counts the waiting buyers");
    }

    private static async Task RunCommandAsync(Visitor visitor, RunningShop shop, string service, string command)
    {
        // On a page of its own, the messages of an earlier command cannot match.
        var dashboard = await visitor.OpenAsync(shop["DASHBOARD_URL"]);
        await Visitor.RunCommandAsync(dashboard, service, command);
        await dashboard.CloseAsync();
    }

    private static async Task AssertNoProblemAsync(Visitor visitor, RunningShop shop, string? expectedWarning = null)
    {
        List<string> problems = [.. visitor.Problems, .. await shop.FindProblemsAsync()];
        problems.RemoveAll(problem => problem == $"log: {expectedWarning}");
        Assert.True(problems.Count == 0, string.Join('\n', problems));
    }

    private async Task TourAsync(int maxIdleRate, params string[] settings)
    {
        await using var shop = new RunningShop(settings);
        await shop.WaitUntilStartedAsync();
        await AssertIdleAsync(shop, maxIdleRate);
        await using var visitor = await CreateVisitorAsync();
        await WalkAsync(visitor, shop, shop["ORDERS_URL"]);
        await AssertNoProblemAsync(visitor, shop);
        if (shop["SENTINELS"].Length > 0)
        {
            await new PlainRedisTutorial(shop, visitor).FollowAsync();
            await AssertNoProblemAsync(visitor, shop, PlainRedisTutorial.Warning);
        }
    }

    private async Task AssertIdleAsync(RunningShop shop, int maxRate)
    {
        var rate = await shop.MeasureCommandRateAsync();
        output.WriteLine($"The idle shop sends {rate:0} commands per second.");
        Assert.InRange(rate, 1, maxRate);
    }

    // The dashboard draws only the rows that fit into the window.
    private async Task<Visitor> CreateVisitorAsync() => new(await chromium.NewContextAsync(width: 1440, height: 2400));
}
