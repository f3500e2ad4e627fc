using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.ShopLocators;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that the shop's page keeps a visitor's orders through reloads, outages and several windows.</summary>
public sealed class ShopVisitorTests(ShopVisitorTests.Services services, Chromium chromium)
    : IClassFixture<ShopVisitorTests.Services>, IClassFixture<Chromium>
{
    private HttpClient Inventory => services.Shop.Inventory[0].Http;

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Order_that_was_under_way_during_a_reload_is_listed_and_placed_once()
    {
        await Inventory.PutProductAsync("table", stock: 5, name: "Table");
        await using var browser = await chromium.NewContextAsync();
        var page = await OpenAsync(browser);

        // A stocktake of this page would end with the reload.
        var counting = services.Shop.Orders[0].Http.PostAsync("/products/table/stocktake", content: null);
        await Expect(page.Locator("#leases tr", new() { HasText = "table" })).ToContainTextAsync("token");
        await page.RunAndWaitForRequestAsync(() => BuyAsync(page, "table"), "**/orders");

        await page.ReloadAsync();

        await Expect(page.Locator("#order-list > [data-status=mailed] h3")).ToHaveTextAsync(["Table"]);
        using var counted = await counting;
        var table = await Inventory.GetFromJsonAsync<JsonElement>("/products/table");
        Assert.Equal(4, table.GetProperty("available").GetInt32());
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Old_order_looks_the_same_after_a_reload_and_during_an_outage()
    {
        await Inventory.PutProductAsync("chair", stock: 5, name: "Chair");
        await using var browser = await chromium.NewContextAsync();
        var page = await OpenAsync(browser);
        await BuyAsync(page, "chair");
        var order = page.Locator("#order-list > [data-status=mailed]");
        var before = await order.TextContentAsync();
        Assert.Matches("^Chair.*Placed[0-9:]{8}Paidafter .*Mailedafter ", before);

        // A day later, the service has deleted the address, and with it the time of the email.
        var orderId = await order.GetAttributeAsync("data-key");
        await services.Servers.Server.ExecuteAsync(default, "DEL", $"recipient:{{orders:0}}:{orderId}");
        await page.Clock.SetFixedTimeAsync(DateTime.Now.AddDays(2));
        await page.RunAndWaitForResponseAsync(() => page.ReloadAsync(), "**/progress");
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        await Expect(order).ToHaveTextAsync(before!);

        await page.RouteAsync("**/progress", route => route.FulfillAsync(new() { Status = 503 }));
        await page.RunAndWaitForResponseAsync(() => page.ReloadAsync(), "**/progress");
        await Expect(order).ToHaveTextAsync(before!);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Order_of_which_only_the_id_is_stored_returns_after_an_outage()
    {
        await Inventory.PutProductAsync("stool", stock: 5);
        var request = new { userId = "88", email = "anna@example.org", lines = new[] { new { sku = "stool", quantity = 1 } } };
        using var placed = await services.Shop.Orders[0].Http.PostAsJsonAsync("/orders", request);
        var orderId = (await placed.Content.ReadFromJsonAsync<JsonElement>()).Text("orderId");
        await using var browser = await chromium.NewContextAsync();
        await browser.AddInitScriptAsync($"localStorage.setItem('shop-orders', JSON.stringify(['{orderId}']))");
        var page = await browser.NewPageAsync();

        services.Servers.Server.Kill();
        try
        {
            await page.RunAndWaitForResponseAsync(
                () => page.GotoAsync(services.Shop.Orders[0].Url),
                response => response.Status == 503 && response.Url.EndsWith("/progress", StringComparison.Ordinal));
        }
        finally
        {
            await services.Servers.Server.StartAsync();
        }

        await Expect(page.Locator("#order-list > [data-status=mailed] h3")).ToHaveTextAsync(["1 × stool"]);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Three_windows_order_while_no_email_is_sent_and_a_hidden_one_closes_its_stream()
    {
        await Inventory.PutProductAsync("lamp", stock: 20);
        await using var browser = await chromium.NewContextAsync();
        ConcurrentDictionary<IRequest, bool> streams = [];
        browser.Request += (_, request) => streams[request] = request.ResourceType == "eventsource";
        browser.RequestFailed += (_, request) => streams[request] = false;
        IPage[] windows = [await OpenAsync(browser), await OpenAsync(browser), await OpenAsync(browser)];
        await services.Shop.Notifications[0].StopAsync();
        try
        {
            for (var orders = 1; orders <= 3; orders++)
            {
                await Task.WhenAll(windows.Select(window => BuyAsync(window, "lamp")));
                await Task.WhenAll(windows.Select(window => Expect(window.Locator("[data-status=confirmed]")).ToHaveCountAsync(3 * orders)));
            }
        }
        finally
        {
            await services.Shop.Notifications[0].StartAsync();
        }

        Assert.Equal(3, streams.Values.Count(isOpen => isOpen));
        await windows[0].EvaluateAsync("""
            () => {
              Object.defineProperty(document, "hidden", { value: true });
              document.dispatchEvent(new Event("visibilitychange"));
            }
            """);
        await Eventually.TrueAsync(() => streams.Values.Count(isOpen => isOpen) == 2, "the hidden window has no stream");
        await windows[1].ReloadAsync();
        await Expect(windows[1].Locator("[data-status=mailed]")).ToHaveCountAsync(9);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Declined_payment_says_why_and_nobody_gets_the_product_in_a_sale()
    {
        const string Reason = "The payment of 12,000.00 was declined, because this shop accepts at most 10,000.00. Nothing was charged.";
        await Inventory.PutProductAsync("piano", stock: 2, price: 12_000, name: "Piano");
        await using var browser = await chromium.NewContextAsync();
        var page = await OpenAsync(browser);

        await BuyAsync(page, "piano");

        await Expect(page.Locator("#order-list .answer")).ToHaveTextAsync(Reason);
        await Expect(Product(page, "piano").Locator(".answer[data-kind=bad]")).ToHaveTextAsync(Reason);
        await Expect(page.Locator("[data-step=mailed]")).ToHaveAttributeAsync("data-state", "done");
        await SaleProduct(page).SelectOptionAsync("piano");
        await page.GetByLabel("Buyers", new() { Exact = true }).FillAsync("2");
        await Expect(Stock(page, "piano")).ToHaveTextAsync("2");
        await page.GetByRole(AriaRole.Button, new() { Name = "Start the sale" }).ClickAsync();
        await Expect(page.Locator("#sale-result")).ToContainTextAsync("0 of 2 buyers got Piano, 0 came too late. 2 could not pay.");
        await page.ScreenshotAsync(new() { Path = Path.Combine(Repository.Root, "artifacts/page/page-declined.png"), FullPage = true });
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Sold_out_product_stays_selected_and_its_refusal_ends_with_a_restock()
    {
        await Inventory.PutProductAsync("sofa", stock: 1);
        await using var browser = await chromium.NewContextAsync();
        await browser.RouteAsync("**/product-stream", route => route.AbortAsync());
        var page = await browser.NewPageAsync();
        await page.GotoAsync(services.Shop.Orders[0].Url);
        await Expect(Stock(page, "sofa")).ToHaveTextAsync("1");
        await Inventory.PutProductAsync("sofa", stock: 0);
        await BuyAsync(page, "sofa");
        await Expect(Product(page, "sofa")).ToContainTextAsync("Somebody else was faster");
        await browser.UnrouteAllAsync();
        await Expect(Stock(page, "sofa")).ToHaveTextAsync("0");

        await Expect(SaleProduct(await OpenAsync(browser))).ToHaveValueAsync("sofa");
        await Inventory.PutProductAsync("sofa", stock: 3);

        await Expect(Product(page, "sofa").Locator(".answer")).ToBeEmptyAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_follows_a_switch_of_regions_and_offers_no_sale_before_the_products_have_loaded()
    {
        var isStandby = true;
        await using var browser = await chromium.NewContextAsync();

        // These requests are never answered.
        await browser.RouteAsync(new Regex(@"/product-stream|/products\?"), _ => Task.CompletedTask);
        await browser.RouteAsync("**/system", async route =>
        {
            var system = (await services.Shop.Orders[0].Http.GetFromJsonAsync<Dictionary<string, object?>>("/system"))!;
            system["region"] = new { region = "eu", isStandby, isActive = !isStandby, activeRegion = isStandby ? "us" : "eu", epoch = 1 };
            await route.FulfillAsync(new() { Json = system });
        });
        var page = await browser.NewPageAsync();
        await page.GotoAsync(services.Shop.Orders[0].Url);
        await Expect(page.Locator("#notice")).ToContainTextAsync("Region us is active");

        isStandby = false;

        await Expect(page.Locator("#connection")).ToHaveTextAsync("Connecting…");
        await Expect(page.Locator("#notice")).ToBeHiddenAsync();
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "Start the sale" })).ToBeDisabledAsync();
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "Count the stock" })).ToBeDisabledAsync();
        await browser.UnrouteAllAsync(new() { Behavior = UnrouteBehavior.IgnoreErrors });
    }

    private async Task<IPage> OpenAsync(IBrowserContext browser)
    {
        var page = await browser.NewPageAsync();
        await page.GotoAsync(services.Shop.Orders[0].Url);
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        return page;
    }

    /// <summary>The shop on one Redis server that keeps its data through a crash.</summary>
    public sealed class Services : ServerFixture
    {
        internal OwnServers Servers { get; private set; } = null!;

        internal LocalShop Shop { get; private set; } = null!;

        public override async Task StartAsync()
        {
            if (Programs.ReasonToSkip(RequiredProgram.Chromium) is not null)
            {
                return;
            }

            var options = new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofAlways };
            Servers = await OwnServers.StartAsync(options.ForShop());
            Shop = new LocalShop(Servers.ConnectionString);
            await Shop.StartAsync();
        }

        public override async ValueTask DisposeAsync()
        {
            await (Shop?.DisposeAsync() ?? default);
            await (Servers?.DisposeAsync() ?? default);
        }
    }
}
