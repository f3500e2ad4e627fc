using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Tour;

/// <summary>Walks through the pages in a browser, and notes each console error and each failed request.</summary>
internal sealed class Visitor : IAsyncDisposable
{
    private readonly IBrowserContext _browser;
    private readonly ConcurrentQueue<string> _problems = [];

    public Visitor(IBrowserContext browser)
    {
        _browser = browser;
        browser.WebError += (_, error) => _problems.Enqueue($"{error.Page?.Url}: {error.Error}");
        browser.Console += (_, message) =>
        {
            // The next two handlers note failed requests, with their addresses. Aspire's dashboard logs an error when its tab closes.
            if (message.Type == "error" && !Regex.IsMatch(message.Text, "^Failed to load resource|circuit .* is no longer available"))
            {
                _problems.Enqueue($"{message.Page?.Url}: {message.Text}");
            }
        };
        browser.Response += (_, response) =>
        {
            if (response.Status >= 400 && !IsExpected(response))
            {
                _problems.Enqueue($"{response.Url}: status {response.Status}");
            }
        };
        browser.RequestFailed += (_, request) =>
        {
            // The browser aborts requests when a page closes, and when a network interface changes.
            if (request.Failure is not ("net::ERR_ABORTED" or "net::ERR_NETWORK_CHANGED"))
            {
                _problems.Enqueue($"{request.Url}: {request.Failure}");
            }
        };
    }

    /// <summary>Gets a value indicating whether the pages are protected, so that requests without a key are refused.</summary>
    public bool ExpectsSignIn { get; init; }

    public IEnumerable<string> Problems => _problems.Distinct();

    public async Task<IPage> OpenAsync(string url)
    {
        var page = await _browser.NewPageAsync();
        await page.GotoAsync(url);
        return page;
    }

    public async Task<IPage> OpenShopAsync(string url)
    {
        var shop = await OpenAsync(url);
        await Expect(shop.Locator("#connection")).ToHaveTextAsync("Live");
        return shop;
    }

    public static async Task SellSofasAsync(IPage shop)
    {
        await shop.GetByLabel("Product", new() { Exact = true }).SelectOptionAsync("sofa");
        await shop.GetByRole(AriaRole.Button, new() { Name = "Start the sale" }).ClickAsync();
        await Expect(shop.Locator("#sale-result")).ToContainTextAsync("It took");
        Assert.StartsWith("3 of 50 buyers got Sofa, 47 came too late.", await shop.InnerTextAsync("#sale-result"), StringComparison.Ordinal);
        await Expect(shop.Locator("#notice")).ToBeHiddenAsync();
    }

    /// <summary>Opens each tab of the page for operators.</summary>
    public async Task VisitOperationsAsync(string service, string? key = null)
    {
        var page = await OpenAsync($"{service}/operations/");
        if (key is not null)
        {
            await page.GetByLabel("Key or token").FillAsync(key);
            await page.Keyboard.PressAsync("Enter");
        }

        // A group counts as delayed for a moment if the machine is busy.
        await Expect(page.Locator("#view")).ToContainTextAsync("No problem found", new() { Timeout = 30_000 });
        foreach (var tab in await page.Locator("header nav a").AllAsync())
        {
            await tab.ClickAsync();
            await Expect(tab).ToHaveAttributeAsync("aria-current", "page");
            await Expect(page.Locator("#view h1, #problem:visible").First).ToBeVisibleAsync();
            await Expect(page.Locator("#view progress")).ToHaveCountAsync(0);
            await NoteBannersAsync(page);
        }

        await page.CloseAsync();
    }

    /// <summary>Checks that a page of the standby has only its notice.</summary>
    public async Task ExpectStandbyNoticeAsync(IPage page, string activeRegion)
    {
        await Expect(page.GetByText($"Region {activeRegion} is active").Filter(new() { Visible = true })).ToHaveCountAsync(1);
        await Expect(page.Locator("table:visible")).ToHaveCountAsync(0);
        await NoteBannersAsync(page);
    }

    /// <summary>Opens each link that the dashboard's first page has to a service.</summary>
    /// <returns>The addresses of the links.</returns>
    public async Task<List<string>> FollowLinksAsync(IPage dashboard)
    {
        var links = await dashboard.Locator("a[href^='http://localhost']").EvaluateAllAsync<string[]>("all => all.map(a => a.href)");
        var ofServices = links.Where(link => new Uri(link).Port != new Uri(dashboard.Url).Port).Distinct().ToList();
        foreach (var link in ofServices)
        {
            var page = await OpenAsync(link);
            await Expect(page.Locator("h1:visible, pre").First).ToBeVisibleAsync();
            await NoteBannersAsync(page);
            await page.CloseAsync();
        }

        return ofServices;
    }

    /// <summary>Chooses a command from the menu of a row on the dashboard, and waits until it has succeeded.</summary>
    public static async Task RunCommandAsync(IPage dashboard, string service, string command)
    {
        var item = dashboard.GetByText(command).Filter(new() { Visible = true });
        await Eventually.HoldsAsync(OpenMenuAsync, $"the menu of {service} shows its commands", TimeSpan.FromMinutes(2));
        await item.ClickAsync();
        var outcome = dashboard.GetByText(new Regex($"{command}.* (succeeded|failed)")).First;
        await Expect(outcome).ToBeVisibleAsync();
        Assert.Contains("succeeded", await outcome.InnerTextAsync(), StringComparison.Ordinal);

        // Aspire's dashboard loses a click on a row that it is drawing again, and has no signal for that. Only the opening of its menu
        // is repeated. Our command runs once, and must succeed.
        async Task OpenMenuAsync()
        {
            const int Patience = 5000;
            await dashboard.Keyboard.PressAsync("Escape");
            var row = dashboard.GetByText(service, new() { Exact = true }).First;
            await row.ClickAsync(new() { Button = MouseButton.Right, Timeout = Patience });
            var commands = dashboard.GetByRole(AriaRole.Menuitem, new() { NameRegex = new Regex("^Commands") });
            await item.Or(commands).First.WaitForAsync(new() { Timeout = Patience });

            // The dashboard moves the commands into a submenu only if a resource has many of them.
            if (await commands.IsVisibleAsync())
            {
                await commands.ClickAsync(new() { Timeout = Patience });
            }

            await item.WaitForAsync(new() { Timeout = Patience });
        }
    }

    /// <summary>Waits until the text from the name of a dashboard row to the name of the next Redis resource matches a pattern.</summary>
    public static Task ExpectRowAsync(IPage dashboard, string row, string pattern)
        => Expect(dashboard.Locator("body")).ToContainTextAsync(new Regex($@"{row}\s(?:(?!redis-)[\s\S])*{pattern}"), new() { UseInnerText = true });

    public ValueTask DisposeAsync() => _browser.DisposeAsync();

    private bool IsExpected(IResponse response)
    {
        // The browser asks for an icon if a response is JSON.
        var isIcon = response.Url.EndsWith("/favicon.ico", StringComparison.Ordinal);
        return isIcon || (ExpectsSignIn && response.Status == 401);
    }

    private async Task NoteBannersAsync(IPage page)
    {
        foreach (var text in await page.Locator(".banner.bad:visible, .findings .bad:visible").AllInnerTextsAsync())
        {
            _problems.Enqueue($"{page.Url}: {text}");
        }
    }
}
