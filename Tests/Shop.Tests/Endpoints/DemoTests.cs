using System.Net;
using AspireRedis.AppHost;
using AspireRedis.Contracts;

namespace AspireRedis.Shop.Tests.Endpoints;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class DemoTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Sale_of_an_unknown_product_gets_404()
    {
        using var response = await _shop.Orders.PostAsync("/products/unknown/flash-sale?buyers=2", content: null);

        await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownSku);
    }

    [Fact]
    public async Task Traffic_counts_an_order_that_was_placed_although_it_got_503()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        using var handler = new FirstReplyIs503(_shop);
        using var http = new HttpClient(handler);

        var first = await RepeatedOrder.PlaceAsync(http, "http://shop/orders", OrderRequest.For(sku), default);
        var second = await RepeatedOrder.PlaceAsync(http, "http://shop/orders", OrderRequest.For(sku), default);

        Assert.True(first);
        Assert.False(second);
    }

    [Fact]
    public async Task Unknown_order_has_no_progress()
    {
        using var response = await _shop.Orders.GetAsync($"/orders/{ShopSystem.NewOrderId()}/progress");

        await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownOrder);
    }

    private sealed class FirstReplyIs503(ShopSystem shop) : HttpMessageHandler
    {
        private int _requests;

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var order = await request.Content!.ReadFromJsonAsync<OrderRequest>(cancellationToken);
            var response = await shop.PostOrderAsync(order!, request.Headers.GetValues("Idempotency-Key").Single());
            _requests++;
            if (_requests == 1)
            {
                response.StatusCode = HttpStatusCode.ServiceUnavailable;
                response.Headers.RetryAfter = new(TimeSpan.Zero);
            }
            return response;
        }
    }
}
