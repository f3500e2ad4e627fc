using System.Text.RegularExpressions;
using Microsoft.Playwright;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>Finds the parts of the shop's page.</summary>
internal static class ShopLocators
{
    public static ILocator Product(IPage page, string sku)
        => page.Locator("#product-list > li", new() { Has = page.Locator(".code", new() { HasTextRegex = new Regex($"^{sku}$") }) });

    public static ILocator Stock(IPage page, string sku) => Product(page, sku).Locator(".stock strong");

    public static ILocator SaleProduct(IPage page) => page.GetByLabel("Product", new() { Exact = true });

    public static Task BuyAsync(IPage page, string sku) => Product(page, sku).GetByRole(AriaRole.Button).ClickAsync();
}
