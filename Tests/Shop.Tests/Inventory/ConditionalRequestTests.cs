using System.Net;

namespace AspireRedis.Shop.Tests.Inventory;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class ConditionalRequestTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;
    private readonly string _path = $"/products/{ShopSystem.NewSku()}";

    [Fact]
    public async Task Only_one_of_many_requests_with_If_None_Match_creates_the_product()
    {
        var responses = await Task.WhenAll(Enumerable.Range(0, 10).Select(price => PutAsync(price, "If-None-Match", "*")));

        await AssertOneWinnerAsync(responses, HttpStatusCode.Created);
    }

    [Fact]
    public async Task Only_one_of_many_requests_with_If_Match_replaces_the_version()
    {
        using var created = await PutAsync(100, "If-None-Match", "*");

        var responses = await Task.WhenAll(Enumerable.Range(0, 10).Select(price => PutAsync(price, "If-Match", $"{created.Headers.ETag}")));

        await AssertOneWinnerAsync(responses, HttpStatusCode.OK);
    }

    [Theory]
    [InlineData("If-Match", "*", HttpStatusCode.OK)]
    [InlineData("If-Match", "\"other\", TAG", HttpStatusCode.OK)]
    [InlineData("If-Match", "W/TAG", HttpStatusCode.PreconditionFailed)]
    [InlineData("If-Match", "no quotes", HttpStatusCode.PreconditionFailed)]
    [InlineData("If-Match", "junk*", HttpStatusCode.PreconditionFailed)]
    [InlineData("If-None-Match", "\"other\"", HttpStatusCode.OK)]
    [InlineData("If-None-Match", "W/TAG", HttpStatusCode.PreconditionFailed)]
    [InlineData("If-None-Match", "no quotes", HttpStatusCode.PreconditionFailed)]
    public async Task Product_is_replaced_only_if_the_HTTP_precondition_holds(
        string header, string value, HttpStatusCode status)
    {
        using var created = await PutAsync(1, "If-None-Match", "*");

        using var response = await PutAsync(2, header, value.Replace("TAG", $"{created.Headers.ETag}", StringComparison.Ordinal));

        Assert.Equal(status, response.StatusCode);
        Assert.Equal(status == HttpStatusCode.OK ? 2 : 1, (await _shop.Inventory.GetFromJsonAsync<ProductState>(_path))!.Price);
    }

    [Fact]
    public async Task If_Match_does_not_create_a_product()
    {
        using var response = await PutAsync(1, "If-Match", "*");

        await response.AssertProblemAsync(HttpStatusCode.PreconditionFailed);
    }

    [Fact]
    public async Task Conditional_GET_returns_the_product_only_after_it_changes()
    {
        using var created = await PutAsync(1, "If-None-Match", "*");

        using var unchanged = await SendAsync(new(HttpMethod.Get, _path), "If-None-Match", $"{created.Headers.ETag}");
        await _shop.ChangeStockAsync($"{_path["/products/".Length..]}/deliveries/1", 1);
        using var changed = await SendAsync(new(HttpMethod.Get, _path), "If-None-Match", $"{created.Headers.ETag}");

        Assert.Equal((HttpStatusCode.NotModified, HttpStatusCode.OK), (unchanged.StatusCode, changed.StatusCode));
    }

    [Fact]
    public async Task Stock_count_with_an_ETag_from_before_a_sale_is_rejected_even_after_restocking()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        using var counted = await _shop.Inventory.GetAsync($"/products/{sku}");
        await _shop.PlaceOrderAsync(OrderRequest.For(sku));
        await _shop.AssertItemsAsync(sku, available: 0, sold: 1);

        using var afterSale = await CountAsync(sku, 1, counted);
        await afterSale.AssertProblemAsync(HttpStatusCode.PreconditionFailed);
        await _shop.AssertItemsAsync(sku, available: 0, sold: 1);

        await _shop.ChangeStockAsync($"{sku}/deliveries/more", 1);
        using var afterDelivery = await CountAsync(sku, 1, counted);
        await afterDelivery.AssertProblemAsync(HttpStatusCode.PreconditionFailed);
    }

    [Fact]
    public async Task Stock_count_with_the_current_ETag_is_recorded_and_can_be_repeated()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        using var counted = await _shop.Inventory.GetAsync($"/products/{sku}");

        using var first = await CountAsync(sku, 3, counted);
        using var repeated = await CountAsync(sku, 3, counted);

        Assert.Equal([HttpStatusCode.OK, HttpStatusCode.OK], [first.StatusCode, repeated.StatusCode]);
        await _shop.AssertItemsAsync(sku, available: 3);
    }

    [Fact]
    public async Task Product_is_not_withdrawn_if_it_has_changed()
    {
        using var created = await PutAsync(1, "If-None-Match", "*");
        using var changed = await PutAsync(2, "If-Match", "*");

        using var response = await SendAsync(new(HttpMethod.Delete, _path), "If-Match", $"{created.Headers.ETag}");

        await response.AssertProblemAsync(HttpStatusCode.PreconditionFailed);
    }

    private Task<HttpResponseMessage> CountAsync(string sku, int quantity, HttpResponseMessage product)
    {
        var request = new HttpRequestMessage(HttpMethod.Put, $"/products/{sku}/counts/today");
        request.Content = JsonContent.Create(new { quantity });
        return SendAsync(request, "If-Match", $"{product.Headers.ETag}");
    }

    /// <summary>The index of each response is the price in its request.</summary>
    private async Task AssertOneWinnerAsync(HttpResponseMessage[] responses, HttpStatusCode status)
    {
        var winner = Assert.Single(responses, response => response.StatusCode != HttpStatusCode.PreconditionFailed);
        using var stored = await _shop.Inventory.GetAsync(_path);
        Assert.Equal((status, stored.Headers.ETag), (winner.StatusCode, winner.Headers.ETag));
        Assert.Equal(Array.IndexOf(responses, winner), (await stored.Content.ReadFromJsonAsync<ProductState>())!.Price);
    }

    private Task<HttpResponseMessage> PutAsync(int price, string header, string value)
        => SendAsync(new(HttpMethod.Put, _path) { Content = JsonContent.Create(new { name = "Chair", price }) }, header, value);

    private Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, string header, string value)
    {
        Assert.True(request.Headers.TryAddWithoutValidation(header, value));
        return _shop.Inventory.SendAsync(request);
    }
}
