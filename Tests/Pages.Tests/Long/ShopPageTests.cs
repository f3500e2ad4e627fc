using AspireRedis.Harness;
using Deque.AxeCore.Playwright;
using Microsoft.Playwright;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Long;

/// <summary>Tests the home page of Orders.Api in a real browser, with the running AppHost.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class ShopPageTests(StartedAppHost host, Chromium chromium) : ShopPageTestBase(host, chromium), IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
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
}
