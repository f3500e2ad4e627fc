using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Deque.AxeCore.Playwright;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.ShopLocators;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the home page of Orders.Api in a real browser, with the running AppHost.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class ShopPageTests(StartedAppHost host, Chromium chromium) : IClassFixture<Chromium>
{
    private Uri Page => host.Orders.BaseAddress!;

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Keyboard_purchase_shows_order_progress_and_updates_stock_for_other_visitors()
    {
        await host.PutAsync("page-chair", 7);
        await using var mine = await OpenAsync();
        await using var other = await OpenAsync();
        var product = Product(mine.Page, "page-chair");
        await Expect(Stock(other.Page, "page-chair")).ToHaveTextAsync("7");

        // Navigates to the button with the Tab key only. Each focused element must have a visible outline.
        var buy = product.GetByRole(AriaRole.Button, new() { Name = "Buy one: page-chair" });
        await Expect(buy).ToBeEnabledAsync();
        for (var presses = 0; !await buy.EvaluateAsync<bool>("button => button === document.activeElement"); presses++)
        {
            Assert.True(presses < 60, "The Tab key does not reach the button.");
            await mine.Page.Keyboard.PressAsync("Tab");
            Assert.Equal("solid 3px", await mine.Page.EvaluateAsync<string>(
                "() => { const s = getComputedStyle(document.activeElement); return `${s.outlineStyle} ${s.outlineWidth}`; }"));
        }
        await mine.Page.Keyboard.PressAsync("Enter");

        await Expect(mine.Page.Locator("#order-list > li").First).ToHaveAttributeAsync("data-status", "mailed");
        await Expect(product.Locator(".answer")).ToHaveTextAsync("Order placed. Follow it below.");
        // Screen readers announce the result, and the focus stays on the button.
        await Expect(mine.Page.Locator("#said")).ToContainTextAsync("page-chair");
        Assert.True(await buy.EvaluateAsync<bool>("button => button === document.activeElement"));
        await Expect(Stock(mine.Page, "page-chair")).ToHaveTextAsync("6");
        await Expect(Stock(other.Page, "page-chair")).ToHaveTextAsync("6");
        Assert.Equal(6, await host.StockAsync("page-chair"));

        // The focus also stays when a new product appears before this one.
        await host.PutAsync("page-bench", 1);
        await Expect(Product(mine.Page, "page-bench")).ToBeVisibleAsync();
        await Expect(buy).ToBeFocusedAsync();

        // The page still shows the order after a reload.
        await mine.Page.ReloadAsync();
        await Expect(mine.Page.Locator("#order-list > li")).ToHaveCountAsync(1);
        mine.AssertQuiet();
        other.AssertQuiet();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Flash_sale_sells_each_remaining_item_once_and_shows_the_winners()
    {
        await host.PutAsync("page-sofa", 3);
        await using var opened = await OpenAsync();
        var page = opened.Page;
        await Expect(Stock(page, "page-sofa")).ToHaveTextAsync("3");
        await page.GetByLabel("Product", new() { Exact = true }).SelectOptionAsync("page-sofa");
        await page.GetByLabel("Buyers", new() { Exact = true }).FillAsync("50");
        await page.GetByRole(AriaRole.Button, new() { Name = "Start the sale" }).ClickAsync();

        await Expect(page.Locator("#sale-result")).ToHaveTextAsync(
            new Regex("^3 of 50 buyers got page-sofa, 47 came too late\\. It took [0-9.]+ m?s\\.$"));
        await Expect(page.Locator("#sale-buyers-list > [data-outcome=got]")).ToHaveCountAsync(3);
        await Expect(page.Locator("#sale-buyers-list > [data-outcome=late]")).ToHaveCountAsync(47);
        await Expect(Stock(page, "page-sofa")).ToHaveTextAsync("0");
        await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(3);
        await Expect(Product(page, "page-sofa").GetByRole(AriaRole.Button)).ToHaveAttributeAsync("aria-disabled", "true");
        opened.AssertQuiet();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task System_view_shows_lease_holders_waiters_consumer_groups_and_servers()
    {
        await host.PutAsync("page-lamp", 5);
        await using var opened = await OpenAsync();
        var page = opened.Page;
        var lease = page.Locator("#leases tbody tr", new() { HasText = "inventory_lock:{products:0}/page-lamp" });
        await Expect(lease.Locator("td").First).ToContainTextAsync("free");

        await page.GetByLabel("Product", new() { Exact = true }).SelectOptionAsync("page-lamp");
        var missedWaiter = await OrderDuringCountAsync();
        await Expect(page.Locator("#count-result")).ToHaveTextAsync("page-lamp: 5 counted.");
        // Counting the stock holds the lock for only 5 s. On a busy machine, the order can arrive later.
        for (var retry = 0; retry < 3 && missedWaiter is not null; retry++)
        {
            missedWaiter = await OrderDuringCountAsync();
        }
        Assert.Null(missedWaiter);

        foreach (var group in new[] { "payments", "stock", "mailers" })
        {
            var row = page.Locator("#groups tbody tr", new() { HasText = group }).First;
            // After all events are handled, the group has no lag and no pending entries.
            await Expect(row.Locator("td").Nth(0)).ToHaveTextAsync("0");
            await Expect(row.Locator("td").Nth(1)).ToHaveTextAsync("0");
        }
        await Expect(page.Locator("#servers tbody tr").First).ToContainTextAsync("primary");
        await Expect(page.Locator("#servers [data-role=replica]")).ToHaveCountAsync(2);
        await Expect(page.Locator("#sentinels")).ToHaveTextAsync("3 Sentinels answer.");
        await Expect(page.Locator("#failover")).ToHaveTextAsync(new Regex("^(None since|Failover at|Planned switchover at)"));
        await Expect(page.Locator("#region")).ToBeHiddenAsync();
        opened.AssertQuiet();

        // The same data is available as JSON.
        var system = await host.Orders.GetFromJsonAsync<JsonElement>("/system");
        Assert.True(system.GetProperty("isRedisReached").GetBoolean());
        Assert.InRange(system.GetProperty("leases").GetArrayLength(), 1, 20);

        async Task<Exception?> OrderDuringCountAsync()
        {
            await page.GetByRole(AriaRole.Button, new() { Name = "Count the stock" }).ClickAsync();
            await Expect(lease.Locator("td").First).ToContainTextAsync("token ");
            var buying = host.PlaceAsync("page-1", "page-lamp");
            var waiters = lease.Locator("td").Last;
            var failure = await Record.ExceptionAsync(() => Expect(waiters).ToContainTextAsync("1", new() { Timeout = 15_000 }));
            await host.ConfirmedAsync(await buying);
            await Expect(lease.Locator("td").First).ToContainTextAsync("free");
            return failure;
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_removes_a_product_that_was_withdrawn_while_it_was_disconnected()
    {
        await host.PutAsync("page-kept", 1);
        await host.PutAsync("page-gone", 1);
        await using var opened = await OpenAsync(prepareAsync: page => page.RouteAsync("**/product-stream", route => route.AbortAsync()));
        await Expect(Product(opened.Page, "page-gone")).ToHaveCountAsync(1);

        using var withdrawn = await host.Inventory.DeleteAsync("/products/page-gone");
        await opened.Page.UnrouteAllAsync();

        await Expect(Product(opened.Page, "page-gone")).ToHaveCountAsync(0);
        await Expect(Product(opened.Page, "page-kept")).ToHaveCountAsync(1);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Shop_page_reports_errors_escapes_HTML_and_recovers_from_a_lost_connection()
    {
        const string Hostile = "<img src=x onerror=alert(1)>";
        await host.Inventory.PutProductAsync("page-hostile", stock: 1, price: 1, name: Hostile);
        await using var opened = await OpenAsync(prepareAsync: async page =>
        {
            await page.RouteAsync("**/products?*", route => route.AbortAsync());
            await page.RouteAsync("**/product-stream", route => route.AbortAsync());
            await page.RouteAsync("**/system", route => route.FulfillAsync(new()
            {
                Json = new
                {
                    isRedisReached = true,
                    leases = Array.Empty<object>(),
                    groups = Array.Empty<object>(),
                    servers = new[] { new { address = Hostile, role = "primary", state = "up", lagBytes = (long?)null } },
                    sentinels = (int?)null,
                    failover = new { isPlanned = false, from = "a:1", to = "b:2", at = DateTimeOffset.UtcNow, isOver = true,
                        blackout = TimeSpan.FromMilliseconds(3211) },
                    region = new { region = "eu", isActive = false, activeRegion = "us", epoch = 3 },
                },
            }));
        });
        var page = opened.Page;
        await Expect(page.Locator("#products-state")).ToContainTextAsync("The products cannot be loaded: ");
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Connection lost, trying again");
        await Expect(page.Locator("#notice")).ToBeVisibleAsync();
        await Expect(page.Locator("#servers tbody th")).ToContainTextAsync(Hostile);
        await Expect(page.Locator("#failover")).ToContainTextAsync("It held this instance up for 3.21 s.");
        await Expect(page.Locator("#region-text")).ToHaveTextAsync("eu refuses orders. Last active: us (epoch 3).");

        await page.UnrouteAllAsync();
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        await Expect(page.Locator("#notice")).ToBeHiddenAsync();
        await Expect(Product(page, "page-hostile").Locator("h3")).ToHaveTextAsync(Hostile);
        await Expect(page.Locator("img")).ToHaveCountAsync(0);

        // The first order is rejected with 429. The page must show this, wait as long as the Retry-After header says, and then place the
        // order.
        var refusals = 0;
        await page.RouteAsync("**/orders", route => refusals++ > 0 ? route.ContinueAsync() : route.FulfillAsync(new()
        {
            Status = 429,
            ContentType = "application/problem+json",
            Headers = new Dictionary<string, string> { ["Retry-After"] = "2" },
            Body = "{}",
        }));
        var product = Product(page, "page-hostile");
        await product.GetByRole(AriaRole.Button).ClickAsync();
        await Expect(product.Locator(".answer")).ToHaveTextAsync("Too many orders at the moment: trying again in 2 s.");
        await Expect(product.Locator(".answer")).ToHaveTextAsync("Order placed. Follow it below.");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Customer_who_tries_again_after_an_unknown_outcome_repeats_the_same_order()
    {
        await host.PutAsync("page-again", 5);
        List<string> keys = [];
        await using var opened = await OpenAsync(prepareAsync: page => page.RouteAsync("**/orders", AnswerAsync));
        var product = Product(opened.Page, "page-again");
        var answer = product.Locator(".answer");

        await product.GetByRole(AriaRole.Button).ClickAsync();
        await Expect(answer).ToContainTextAsync("We cannot confirm your order yet.");
        await product.GetByRole(AriaRole.Button).ClickAsync();
        await Expect(answer).ToHaveTextAsync("Order placed. Follow it below.");
        await product.GetByRole(AriaRole.Button).ClickAsync();

        await Eventually.TrueAsync(() => keys.Count == 6, "the customer has ordered another one");
        Assert.Equal([5, 1], keys.CountBy(key => key).Select(count => count.Value));

        Task AnswerAsync(IRoute route)
        {
            keys.Add(route.Request.Headers["idempotency-key"]);
            var headers = new Dictionary<string, string> { ["Retry-After"] = "0" };
            return keys.Count > 4 ? route.ContinueAsync() : route.FulfillAsync(new() { Status = 503, Headers = headers, Body = "{}" });
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Order_view_shows_pending_cancelled_and_refunded_payments()
    {
        await host.PutAsync("page-desk", 1);
        var status = "awaitingPayment";
        var minutes = 15;
        await using var opened = await OpenAsync(prepareAsync: page => page.RouteAsync("**/orders/*/progress", route => route.FulfillAsync(new()
        {
            Json = new { status, total = 1, placedAt = DateTimeOffset.UnixEpoch, changedAt = DateTimeOffset.UnixEpoch.AddMinutes(minutes) },
        })));
        await Product(opened.Page, "page-desk").GetByRole(AriaRole.Button).ClickAsync();
        var payment = opened.Page.Locator("#order-list [data-step=paid]");

        await Expect(payment).ToHaveTextAsync("Awaiting payment");
        await Expect(payment).ToHaveAttributeAsync("data-state", "next");
        status = "cancelled";
        await Expect(payment).ToHaveTextAsync("Cancelledafter 15 min");
        await Expect(payment).ToHaveAttributeAsync("data-state", "bad");
        minutes = 30;
        status = "refunded";
        await Expect(payment).ToHaveTextAsync("Refundedafter 30 min");
        opened.AssertQuiet();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_shows_only_the_shop_when_the_system_view_is_restricted_to_operators()
    {
        await host.PutAsync("page-stool", 2);
        var asked = 0;
        await using var opened = await OpenAsync(prepareAsync: page => page.RouteAsync("**/system", route =>
        {
            Interlocked.Increment(ref asked);
            return route.FulfillAsync(new() { Status = 401, ContentType = "application/problem+json", Body = "{}" });
        }));
        var page = opened.Page;
        await Expect(page.Locator("#inside")).ToBeHiddenAsync();
        await Expect(page.Locator("#inside-link")).ToBeHiddenAsync();
        await Expect(page.Locator("#connection")).ToHaveTextAsync("Live");
        await Product(page, "page-stool").GetByRole(AriaRole.Button).ClickAsync();
        await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(1);
        await Expect(page.Locator("#notice")).ToBeHiddenAsync();
        Assert.Equal(1, asked);
        opened.AssertQuiet(allowed: "status of 401");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Content_security_policy_blocks_external_resources_and_inline_scripts()
    {
        using var answer = await host.Orders.GetAsync(new Uri("/", UriKind.Relative));
        answer.EnsureSuccessStatusCode();
        Assert.Equal("text/html", answer.Content.Headers.ContentType?.MediaType);
        var policy = answer.Headers.GetValues("Content-Security-Policy").Single();
        Assert.StartsWith("default-src 'none'; script-src 'self'; style-src 'self'; ", policy, StringComparison.Ordinal);
        Assert.DoesNotContain("unsafe", policy, StringComparison.Ordinal);
        Assert.Equal("nosniff", answer.Headers.GetValues("X-Content-Type-Options").Single());
    }

    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData("orders-api", "orders/POST/orders", 201)]
    [InlineData("inventory-api", "products/GET/products", 200)]
    public async Task API_reference_sends_its_example_through_the_address_at_which_it_was_opened(
        string service, string operation, int status)
    {
        await host.CommandAsync("inventory-api", "seed");
        var address = service == "orders-api" ? Page : host.Inventory.BaseAddress!;
        await using var browser = await chromium.NewContextAsync();
        var page = await browser.NewPageAsync();
        await page.GotoAsync($"{address}scalar/#tag/{operation}");
        await page.Locator($"[id$='tag/{operation}']").GetByRole(AriaRole.Button, new() { Name = "Test Request" }).ClickAsync();

        var response = await page.RunAndWaitForResponseAsync(
            () => page.GetByRole(AriaRole.Button, new() { NameRegex = new Regex("^Send") }).First.ClickAsync(),
            answer => new Uri(answer.Url).AbsolutePath == $"/{operation.Split('/')[^1]}");

        Assert.Equal((address.Authority, status), (new Uri(response.Url).Authority, response.Status));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task Shop_page_is_accessible_on_phone_and_desktop_in_light_and_dark_mode()
    {
        var pictures = Path.Combine(Repository.Root, Environment.GetEnvironmentVariable("PAGE_PICTURES") ?? "artifacts/page");
        Directory.CreateDirectory(pictures);
        foreach (var (name, colours, width, height) in new[]
        {
            ("light", ColorScheme.Light, 1280, 1000), ("dark", ColorScheme.Dark, 1280, 1000), ("phone", ColorScheme.Light, 360, 800),
        })
        {
            await host.CommandAsync("inventory-api", "seed");
            await using var opened = await OpenAsync(colours, width, height);
            var page = opened.Page;
            var product = Product(page, "chair");
            await product.GetByRole(AriaRole.Button, new() { Name = "Buy one: Chair" }).ClickAsync();
            await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(1);
            await page.GetByLabel("Product", new() { Exact = true }).SelectOptionAsync("sofa");
            await page.GetByRole(AriaRole.Button, new() { Name = "Start the sale" }).ClickAsync();
            await Expect(page.Locator("#sale-result")).ToContainTextAsync("It took");
            await Expect(page.Locator("#order-list > [data-status=mailed]")).ToHaveCountAsync(4);
            await Expect(page.Locator("#leases tbody tr").First).ToBeVisibleAsync();

            await page.ScreenshotAsync(new() { Path = Path.Combine(pictures, $"page-{name}.png"), FullPage = true });
            Assert.True(await page.EvaluateAsync<bool>("() => document.documentElement.scrollWidth <= innerWidth"),
                $"{name}: the page scrolls horizontally.");
            var dark = await page.EvaluateAsync<int>("() => parseInt(getComputedStyle(document.body).backgroundColor.slice(4))") < 64;
            Assert.Equal(colours == ColorScheme.Dark, dark);
            // Checks about 90 accessibility rules, for example for labels, contrast and heading levels.
            var found = await page.RunAxe();
            Assert.True(found.Violations.Length == 0, string.Join('\n', found.Violations.Select(v =>
                $"{name}: {v.Id}: {v.Help}: {string.Join("; ", v.Nodes.Select(n => n.Html))}")));
            opened.AssertQuiet();
        }
    }

    private async Task<Opened> OpenAsync(
        ColorScheme colours = ColorScheme.Light, int width = 1280, int height = 900, Func<IPage, Task>? prepareAsync = null)
    {
        var context = await chromium.NewContextAsync(colours, width, height);
        var page = await context.NewPageAsync();
        var opened = new Opened(context, page, Page);
        if (prepareAsync is not null)
        {
            await prepareAsync(page);
        }
        var answer = await page.GotoAsync(Page.ToString());
        Assert.True(answer!.Ok, $"{Page} answers {answer.Status}.");
        return opened;
    }

    /// <summary>Represents a page in a separate browser context. Records errors and requests to other servers.</summary>
    private sealed class Opened : IAsyncDisposable
    {
        private readonly IBrowserContext _context;
        private readonly ConcurrentQueue<string> _complaints = new();

        public Opened(IBrowserContext context, IPage page, Uri own)
        {
            _context = context;
            Page = page;
            page.PageError += (_, error) => _complaints.Enqueue(error);
            page.Console += (_, message) =>
            {
                if (message.Type is "error" or "warning")
                {
                    _complaints.Enqueue(message.Text);
                }
            };
            page.Request += (_, request) =>
            {
                if (new Uri(request.Url).Authority != own.Authority)
                {
                    _complaints.Enqueue($"a request to {request.Url}");
                }
            };
        }

        public IPage Page { get; }

        /// <summary>Checks that there were no errors, no warnings and no requests to other servers.</summary>
        public void AssertQuiet(string? allowed = null)
            => Assert.DoesNotContain(_complaints, c => allowed is null || !c.Contains(allowed, StringComparison.Ordinal));

        public ValueTask DisposeAsync() => _context.DisposeAsync();
    }
}
