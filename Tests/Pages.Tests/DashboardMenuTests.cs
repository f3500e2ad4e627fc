using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the menus of the Aspire dashboard in a real browser.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class DashboardMenuTests(StartedAppHost host, Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Idle_shop_publishes_no_resource_and_its_right_click_menu_takes_each_click()
    {
        await using var browser = await chromium.NewContextAsync(width: 1440, height: 1400);
        var dashboard = await browser.NewPageAsync();
        await dashboard.GotoAsync($"{host.Dashboard.BaseAddress}");
        await Tour.Visitor.ExpectRowAsync(dashboard, "redis-group-mailers", "lag 0");
        await StartedAppHost.AtRestAsync(host.App);

        var seed = Item("Seed products");
        for (var clicks = 1; clicks <= 5; clicks++)
        {
            await host.PutAsync("sofa", 0);
            await OpenMenuAsync("inventory-api", seed);
            await seed.ClickAsync();
            await Eventually.TrueAsync(async () => await host.StockAsync("sofa") == 3, $"click {clicks} has restored the sofas");
        }

        // The menu "…" would replace its items now, which loses clicks. That is why the docs name this menu.
        await OpenMenuAsync("inventory-api", seed);
        var id = await seed.GetAttributeAsync("id");
        await host.CommandAsync("redis-group-mailers", "pause");
        await Tour.Visitor.ExpectRowAsync(dashboard, "redis-group-mailers", "Paused");
        await host.CommandAsync("redis-group-mailers", "resume");
        Assert.NotNull(id);
        Assert.Equal(id, await seed.GetAttributeAsync("id"));

        // The README names this submenu.
        await OpenMenuAsync("orders-api", Item("Commands"));
        await Item("Commands").ClickAsync();
        await Expect(Item("Exceed the rate limit")).ToBeVisibleAsync();

        ILocator Item(string text) => dashboard.GetByRole(AriaRole.Menuitem, new() { NameRegex = new Regex($"^{text}") });

        // Aspire disables a command until a second after its end. Only the opening of the menu is repeated.
        Task OpenMenuAsync(string row, ILocator item) => Eventually.HoldsAsync(
            async () =>
            {
                await dashboard.Keyboard.PressAsync("Escape");
                await Expect(item).ToBeHiddenAsync(new() { Timeout = 5000 });
                await dashboard.GetByText(row, new() { Exact = true }).First.ClickAsync(new() { Button = MouseButton.Right });
                Assert.Null(await item.GetAttributeAsync("disabled", new() { Timeout = 5000 }));
            },
            $"the menu of {row} offers the command");
    }
}
