using System.Net;
using System.Net.Http.Json;

namespace AspireRedis.Shop.Tests.Fast;

[Collection(nameof(MemoryShop))]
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
    public async Task Product_is_replaced_only_if_the_condition_holds(string header, string value, HttpStatusCode status)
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
    public async Task Product_is_not_sent_again_until_it_changes()
    {
        using var created = await PutAsync(1, "If-None-Match", "*");

        using var unchanged = await SendAsync(new(HttpMethod.Get, _path), "If-None-Match", $"{created.Headers.ETag}");
        await _shop.ChangeStockAsync($"{_path["/products/".Length..]}/deliveries/1", 1);
        using var changed = await SendAsync(new(HttpMethod.Get, _path), "If-None-Match", $"{created.Headers.ETag}");

        Assert.Equal((HttpStatusCode.NotModified, HttpStatusCode.OK), (unchanged.StatusCode, changed.StatusCode));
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
