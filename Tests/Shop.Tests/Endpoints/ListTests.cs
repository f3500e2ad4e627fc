using System.Net;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Tests the product list, and the list of a customer's orders.</summary>
[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class ListTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Products_are_paged_without_gaps_or_duplicates_while_others_are_added()
    {
        // These products come before those of all other tests.
        const string Prefix = "0-";
        string[] skus = [.. Enumerable.Range(0, 10).Select(i => $"{Prefix}{i * 10:000}")];
        // Creates the products in reverse order.
        foreach (var sku in skus.Reverse())
        {
            await _shop.PutProductAsync(sku, stock: 1);
        }
        List<string> seen = [];
        string? cursor = null;
        while (true)
        {
            var page = await ProductsAsync(_shop.Inventory, 3, cursor);
            var own = page.Products.TakeWhile(p => p.Sku.StartsWith(Prefix, StringComparison.Ordinal)).Select(p => p.Sku).ToList();
            seen.AddRange(own);
            if (own.Count < page.Products.Count || page.Next is null)
            {
                break;
            }
            // Adds one product before the current position in the list, and one after it.
            await _shop.PutProductAsync($"{Prefix}{(seen.Count * 10) - 15:000}", stock: 1);
            await _shop.PutProductAsync($"{Prefix}{(seen.Count * 10) + 95:000}", stock: 1);
            cursor = page.Next;
        }
        Assert.Equal(seen.Distinct(), seen);
        Assert.Equal(seen.Order(StringComparer.Ordinal), seen);
        Assert.Empty(skus.Except(seen));
        var all = await ProductsAsync(_shop.Orders, 100, null);
        Assert.Equal(new ProductState(skus[0], "Chair", 49.90m, 1), all.Products[0]);
    }

    [Fact]
    public async Task Customer_orders_are_paged_newest_first_while_others_are_placed_and_deleted()
    {
        var customer = $"customer {Guid.NewGuid():N}";
        var sku = await _shop.NewProductAsync(stock: 100);
        List<string> placed = [];
        for (var i = 0; i < 5; i++)
        {
            placed.Add((await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: customer))).OrderId);
            await _shop.Memory.AdvanceAsync(TimeSpan.FromSeconds(1));
        }
        var newestFirst = Enumerable.Reverse(placed).ToList();

        var first = await _shop.ListOrdersAsync(customer, 2);
        await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: customer));
        await _shop.WaitForStatusAsync(placed[0], "confirmed");
        await _shop.DeleteOrderAsync(placed[0]);
        var second = await _shop.ListOrdersAsync(customer, 2, first.Next);

        Assert.Equal(newestFirst[..2], first.Orders.Select(o => o.OrderId));
        Assert.Equal(newestFirst[2..4], second.Orders.Select(o => o.OrderId));
        Assert.Null(second.Next);
        Assert.All(first.Orders, o => Assert.Equal((customer, 49.90m, sku), (o.UserId, o.Total, Assert.Single(o.Lines).Sku)));
        var all = await _shop.ListOrdersAsync(customer, 100);
        Assert.Equal(5, all.Orders.Count);
        Assert.All(all.Orders, o => Assert.Equal("confirmed", o.Status));

        Assert.Empty((await _shop.ListOrdersAsync("nobody", 2)).Orders);
    }

    [Theory]
    [InlineData("products?limit=0", "limit")]
    [InlineData("products?limit=101", "limit")]
    [InlineData("products?limit=-1", "limit")]
    [InlineData("products?limit=many", "limit")]
    [InlineData("products?limit=99999999999", "limit")]
    [InlineData("products?cursor=a%20b", "cursor")]
    [InlineData("products?cursor=%5B%0A", "cursor")]
    [InlineData("orders", "userId")]
    [InlineData("orders?userId=", "userId")]
    [InlineData("orders?userId=a%0Ab", "userId")]
    [InlineData("orders?userId=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", "userId")]
    [InlineData("orders?userId=88&limit=0", "limit")]
    [InlineData("orders?userId=88&limit=1e1", "limit")]
    [InlineData("orders?userId=88&cursor=1", "cursor")]
    public async Task Invalid_paging_parameters_are_rejected_with_a_reason(string query, string reason)
    {
        var api = query.StartsWith("orders", StringComparison.Ordinal) ? _shop.Orders : _shop.Inventory;
        using var response = await api.GetAsync($"/{query}");
        var problem = await response.AssertProblemAsync(HttpStatusCode.BadRequest);
        Assert.True(problem.ErrorKeys().Contains(reason) || problem.Messages().Contains($"'{reason}'", StringComparison.Ordinal), $"{problem}");
    }

    private static async Task<ProductPageState> ProductsAsync(HttpClient api, int limit, string? cursor)
        => (await api.GetFromJsonAsync<ProductPageState>($"/products?limit={limit}{(cursor is null ? "" : $"&cursor={cursor}")}"))!;
}
