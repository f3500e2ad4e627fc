using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.ShopLocators;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that the shop's page never buys twice, and never guesses an outcome.</summary>
public sealed class ShopOutcomeTests(ShopVisitorTests.Services services, Chromium chromium)
    : IClassFixture<ShopVisitorTests.Services>, IClassFixture<Chromium>
{
    private const string Placed = "Order placed. Follow it below.";
    private const string Unconfirmed = "We cannot confirm your order yet. Please try again; you will not get it twice.";

    // The idempotency key of each request for an order that the browser has sent.
    private readonly ConcurrentQueue<string> _keys = [];

    private HttpClient Inventory => services.Shop.Inventory[0].Http;

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Double_click_buys_once_even_if_the_answer_arrives_between_the_clicks()
    {
        await Inventory.PutProductAsync("chair", stock: 5, name: "Chair");
        await using var browser = await NewBrowserAsync();
        await browser.Clock.InstallAsync();
        var page = await OpenAsync(browser);
        await Expect(Stock(page, "chair")).ToHaveTextAsync("5");
        await browser.Clock.PauseAtAsync(DateTime.Now.AddSeconds(5));

        await BuyAsync(page, "chair");
        await Expect(Answer(page, "chair")).ToHaveTextAsync(Placed);

        // A key that is held down also clicks again and again.
        for (var clicks = 0; clicks < 6; clicks++)
        {
            await browser.Clock.RunForAsync(250);
            await Button(page, "chair").ClickAsync(new() { Force = true });
        }

        await SavePictureAsync(page, "double-click");
        await browser.Clock.ResumeAsync();
        await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(1);
        Assert.Single(_keys);

        await BuyAsync(page, "chair");
        await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(2);
        Assert.Equal(3, await AvailableAsync("chair"));
    }

    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData("gateway-timeout", 504, "{}")]
    [InlineData("server-error", 500, "{}")]
    [InlineData("half-an-answer", 201, """{"orderId":""")]
    public async Task Last_item_whose_answer_was_lost_can_be_confirmed_while_it_is_sold_out(string sku, int status, string body)
    {
        await Inventory.PutProductAsync(sku, stock: 1, name: "Sofa");
        await using var browser = await NewBrowserAsync();
        var page = await OpenAsync(browser);
        await ReplaceAnswersAsync(page, status, body);

        await BuyAsync(page, sku);
        await Expect(Answer(page, sku)).ToHaveTextAsync(Unconfirmed);
        await Expect(Stock(page, sku)).ToHaveTextAsync("0");
        await Expect(Button(page, sku)).ToHaveAccessibleNameAsync("Try again: Sofa");
        await Expect(Button(page, sku)).ToBeEnabledAsync();
        await SavePictureAsync(page, "try-again");
        await page.UnrouteAllAsync();
        await BuyAsync(page, sku);

        await Expect(page.Locator("#order-list > [data-status=mailed] h3")).ToHaveTextAsync(["Sofa"]);
        await Expect(Button(page, sku)).ToHaveTextAsync("Sold out");
        Assert.Single(_keys.Distinct());
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Offline_order_waits_for_a_click_and_all_windows_then_show_its_outcome()
    {
        await Inventory.PutProductAsync("lamp", stock: 5, name: "Lamp");
        await using var browser = await NewBrowserAsync();
        var other = await OpenAsync(browser);
        var page = await OpenAsync(browser);
        await Expect(Stock(page, "lamp")).ToHaveTextAsync("5");
        await browser.SetOfflineAsync(true);
        await BuyAsync(page, "lamp");
        await Expect(Answer(page, "lamp")).ToHaveTextAsync(Unconfirmed);
        await Expect(Button(other, "lamp")).ToHaveTextAsync("Try again");
        await browser.SetOfflineAsync(false);
        var attempts = _keys.Count;

        await page.ReloadAsync();

        await Expect(Answer(page, "lamp")).ToHaveTextAsync(Unconfirmed);
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        Assert.Equal(attempts, _keys.Count);
        Assert.Equal(5, await AvailableAsync("lamp"));

        await BuyAsync(page, "lamp");
        await Expect(Answer(page, "lamp")).ToHaveTextAsync(Placed);
        await Expect(Answer(other, "lamp")).ToHaveTextAsync(Placed);
        await Expect(Button(other, "lamp")).ToHaveTextAsync("Buy one");
        var orderId = await page.Locator("#order-list > [data-status=mailed]").GetAttributeAsync("data-key");
        await Expect(other.Locator("#order-list > [data-status=mailed]")).ToHaveAttributeAsync("data-key", orderId!);
        Assert.Single(_keys.Distinct());
        Assert.Equal(4, await AvailableAsync("lamp"));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Retry_at_an_outdated_price_says_in_all_windows_that_nothing_was_ordered()
    {
        await Inventory.PutProductAsync("shelf-2", stock: 5, price: 10, name: "Shelf");
        await using var browser = await NewBrowserAsync();
        IPage[] windows = [await OpenAsync(browser), await OpenAsync(browser)];
        var failure = new RouteFulfillOptions { Status = 500, Body = "{}" };
        await windows[0].RouteAsync("**/orders", route => route.FulfillAsync(failure));
        await BuyAsync(windows[0], "shelf-2");
        await AllAnswerAsync(Unconfirmed);
        await windows[0].UnrouteAllAsync();
        await Inventory.PutProductAsync("shelf-2", stock: 5, price: 12, name: "Shelf");

        await BuyAsync(windows[0], "shelf-2");

        await AllAnswerAsync("Nothing was ordered. The price of 'shelf-2' is now 12.00.");
        await Inventory.PutProductAsync("shelf-2", stock: 5, price: 14, name: "Shelf");
        await AllAnswerAsync("Nothing was ordered, because the price has changed.");
        Assert.Equal(5, await AvailableAsync("shelf-2"));

        Task AllAnswerAsync(string text) => Task.WhenAll(windows.Select(window => Expect(Answer(window, "shelf-2")).ToHaveTextAsync(text)));
    }

    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData("sofa", true)]
    [InlineData("couch", false)]
    [Trait("Speed", "Long")]
    public async Task Sale_shows_each_known_result_after_a_crash_of_Redis(string sku, bool returnsInTime)
    {
        await Inventory.PutProductAsync(sku, stock: 3, name: "Sofa");
        await using var browser = await NewBrowserAsync();
        var page = await OpenAsync(browser);
        var result = page.Locator("#sale-result");
        await SaleProduct(page).SelectOptionAsync(sku);
        await page.Locator("#sale-start").ClickAsync();
        await Expect(page.Locator("#leases tr", new() { HasText = sku })).ToContainTextAsync("token");

        services.Servers.Server.Kill();
        try
        {
            // A pause of 15 s outlasts each single attempt of a buyer.
            await (returnsInTime ? Task.Delay(TimeSpan.FromSeconds(15)) : Expect(result).ToContainTextAsync("It took"));
        }
        finally
        {
            await services.Servers.Server.StartAsync();
        }

        var expected = returnsInTime
            ? "3 of 50 buyers got Sofa, 47 came too late. It took"
            : "0 of 50 buyers got Sofa, 0 came too late. 50 had no answer, and may have got one. It took";
        await Expect(result).ToContainTextAsync("It took");
        Assert.StartsWith(expected, await result.TextContentAsync(), StringComparison.Ordinal);
        await Expect(page.Locator("#order-list > li")).ToHaveCountAsync(returnsInTime ? 3 : 0);
        await Eventually.HoldsAsync(() => Inventory.PutProductAsync($"{sku}-2", stock: 1), "the shop works again");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Unanswered_order_keeps_its_key_for_days_even_if_its_product_is_withdrawn()
    {
        await Inventory.PutProductAsync("stool", stock: 5, name: "Stool");
        await using var browser = await NewBrowserAsync();
        var closed = await OpenAsync(browser);

        // The service gets the request, but the window closes before the answer.
        var answered = new TaskCompletionSource();
        await closed.RouteAsync("**/orders", async route =>
        {
            await route.FetchAsync();
            answered.TrySetResult();
        });
        await BuyAsync(closed, "stool");
        await answered.Task.WaitAsync(StartedAppHost.Bound);
        await closed.CloseAsync();
        using var withdrawn = await Inventory.DeleteAsync("/products/stool");
        withdrawn.EnsureSuccessStatusCode();
        await browser.Clock.SetFixedTimeAsync(DateTime.Now.AddDays(2));

        var page = await OpenAsync(browser);

        await Expect(Answer(page, "stool")).ToHaveTextAsync(Unconfirmed);
        Assert.Single(_keys);
        await SavePictureAsync(page, "withdrawn");
        await BuyAsync(page, "stool");
        await Expect(page.Locator("#order-list > [data-status=mailed] h3")).ToHaveTextAsync(["Stool"]);
        await Expect(Button(page, "stool")).ToHaveCountAsync(0);
        Assert.Single(_keys.Distinct());
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Sale_and_count_without_an_answer_are_unknown_and_a_refused_sale_did_not_start()
    {
        await Inventory.PutProductAsync("bench", stock: 3, name: "Bench");
        await using var browser = await NewBrowserAsync();
        var page = await OpenAsync(browser);
        await SaleProduct(page).SelectOptionAsync("bench");
        await page.RouteAsync(new Regex("/flash-sale|/stocktake"), route => route.AbortAsync("connectionreset"));

        await page.Locator("#sale-start").ClickAsync();
        await page.Locator("#count").ClickAsync();

        await Expect(page.Locator("#sale-result")).ToHaveTextAsync(
            "The sale has no result. The service does not answer. Some buyers may have got Bench: watch its stock.");
        await Expect(page.Locator("#sale-buyers-list > [data-outcome=unknown]")).ToHaveCountAsync(50);
        await Expect(page.Locator("#count-result")).ToHaveTextAsync("Bench may not have been counted: The service does not answer.");
        await SavePictureAsync(page, "unknown-sale");

        var refusal = new RouteFulfillOptions { Status = 401, Json = new { detail = "Sign in." } };
        await page.RouteAsync(new Regex("/flash-sale"), route => route.FulfillAsync(refusal));
        await page.Locator("#sale-start").ClickAsync();
        await Expect(page.Locator("#sale-result")).ToHaveTextAsync("The sale did not start: Sign in.");
        await Expect(page.Locator("#sale-buyers-list > li")).ToHaveCountAsync(0);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Simulated_buyers_of_two_sales_do_not_displace_the_order_of_the_visitor()
    {
        await Inventory.PutProductAsync("table", stock: 20, name: "Table");
        await using var browser = await NewBrowserAsync();
        var page = await OpenAsync(browser);
        await BuyAsync(page, "table");
        await Expect(Answer(page, "table")).ToHaveTextAsync(Placed);
        var own = await page.Locator("#order-list > li").GetAttributeAsync("data-key");
        await SaleProduct(page).SelectOptionAsync("table");
        await page.GetByLabel("Buyers", new() { Exact = true }).FillAsync("6");

        for (var sales = 0; sales < 2; sales++)
        {
            await page.Locator("#sale-start").ClickAsync();
            await Expect(page.Locator("#sale-result")).ToContainTextAsync("6 of 6 buyers got Table");
        }

        await Expect(page.Locator("#order-list > li").First).ToHaveAttributeAsync("data-key", own!);
        await Expect(page.Locator("#order-list > li")).ToHaveCountAsync(7);
        await SavePictureAsync(page, "two-sales");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task First_request_in_the_API_reference_of_Inventory_creates_a_product()
    {
        await using var browser = await NewBrowserAsync();
        var page = await browser.NewPageAsync();
        await page.GotoAsync(new Uri(Inventory.BaseAddress!, "/scalar/").ToString());
        await page.GetByRole(AriaRole.Button, new() { Name = "Test Request" }).First.ClickAsync();
        await page.RouteAsync("**/products/*", route => route.ContinueAsync(new()
        {
            Headers = new Dictionary<string, string>(route.Request.Headers) { ["authorization"] = $"Bearer {ShopKeys.Operator}" },
        }));

        var response = await page.RunAndWaitForResponseAsync(
            () => page.GetByRole(AriaRole.Button, new() { NameRegex = new Regex("^Send") }).First.ClickAsync(),
            answer => answer.Request.Method == "PUT");

        Assert.Equal(("/products/shelf", 201), (new Uri(response.Url).AbsolutePath, response.Status));
        await SavePictureAsync(page, "api-reference");
    }

    private static ILocator Button(IPage page, string sku) => Product(page, sku).GetByRole(AriaRole.Button);

    private static ILocator Answer(IPage page, string sku) => Product(page, sku).Locator(".answer");

    private static Task<byte[]> SavePictureAsync(IPage page, string name)
        => page.ScreenshotAsync(new() { Path = Path.Combine(Repository.Root, $"artifacts/page/page-{name}.png"), FullPage = true });

    /// <summary>Lets each order reach the service, and gives the page another answer.</summary>
    private static async Task ReplaceAnswersAsync(IPage page, int status, string body)
    {
        await page.RouteAsync("**/orders", async route =>
        {
            await route.FetchAsync();
            var headers = new Dictionary<string, string> { ["Retry-After"] = "0" };
            await route.FulfillAsync(new() { Status = status, Headers = headers, Body = body });
        });
    }

    private async Task<int> AvailableAsync(string sku)
    {
        var product = await Inventory.GetFromJsonAsync<JsonElement>($"/products/{sku}");
        return product.GetProperty("available").GetInt32();
    }

    private async Task<IBrowserContext> NewBrowserAsync()
    {
        var browser = await chromium.NewContextAsync(height: 1400);
        browser.Request += (_, request) =>
        {
            if (request.Headers.TryGetValue("idempotency-key", out var key))
            {
                _keys.Enqueue(key);
            }
        };
        return browser;
    }

    private async Task<IPage> OpenAsync(IBrowserContext browser)
    {
        var page = await browser.NewPageAsync();
        await page.GotoAsync(services.Shop.Orders[0].Url);
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        return page;
    }
}
