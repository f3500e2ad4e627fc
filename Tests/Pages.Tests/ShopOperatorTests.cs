using System.Net;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Asks the page of the real shop what a new operator would ask. Each service has its own Redis user.</summary>
public sealed class ShopOperatorTests(Chromium chromium) : IClassFixture<Chromium>
{
    private static readonly object s_order
        = new { userId = "customer-88", email = "anna@example.org", lines = new[] { new { sku = "sofa", quantity = 1 } } };

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_shows_an_order_timeline_and_why_orders_fail_when_inventory_is_down()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.ForShop());
        await using var shop = new LocalShop(servers.ConnectionString);
        shop.Settings["System__Public"] = "false";
        await shop.StartAsync();
        await shop.Inventory[0].Http.PutProductAsync("sofa", stock: 5);
        using var placed = await shop.Orders[0].Http.PostAsJsonAsync("/orders", s_order);
        var orderId = (await placed.Content.ReadFromJsonAsync<JsonElement>()).Text("orderId")!;
        await Eventually.TrueAsync(() => Directory.EnumerateFiles(shop.MailDirectory).Any(), "the order is confirmed");
        await using var tab = await OpenPage.SignInAsync(chromium, shop.Orders[0].Address, ShopKeys.Operator);

        await tab.ShowStoryAsync(orderId);

        await tab.CompleteSearchAsync();
        await Expect(tab.Page.Locator(".record").First).ToContainTextAsync("confirmed");
        await Expect(tab.Page.Locator(".story td > b")).ToContainTextAsync(["order-placed", "order-paid"]);
        await Expect(tab.Page.Locator(".story").Last).ToContainTextAsync("mailers");
        Assert.DoesNotMatch("customer-88|anna@", await tab.Page.Locator("body").InnerTextAsync());
        await tab.TakePictureAsync("shop-story");

        await shop.Inventory[0].StopAsync();
        using var failed = await shop.Orders[0].Http.PostAsJsonAsync("/orders", s_order);
        await tab.Link("Overview").ClickAsync();

        Assert.Equal(HttpStatusCode.ServiceUnavailable, failed.StatusCode);
        await Expect(tab.Finding("stopped:Inventory.Api")).ToBeVisibleAsync();
        await tab.ShowsAsync("The last order failed, because Inventory.Api did not answer");
        await tab.TakePictureAsync("shop-outage");
        await tab.Finding("stopped:Inventory.Api").ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Row, new() { Name = "Notifications.Worker" })).ToContainTextAsync("mailers");
        await tab.TakePictureAsync("shop-services");
    }
}
