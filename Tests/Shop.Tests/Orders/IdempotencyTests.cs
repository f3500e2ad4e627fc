using System.Net;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Orders;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class IdempotencyTests(MemoryShopFixture fixture)
{
    private const string InvalidKey = "urn:aspireredis:problem:idempotency-key-invalid";

    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Twenty_concurrent_duplicate_requests_create_one_order()
    {
        var sku = await _shop.NewProductAsync(stock: 25);
        var key = Guid.NewGuid().ToString();

        var answers = await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => _shop.PlaceOrderAsync(OrderRequest.For(sku), key)));

        var orderId = Assert.Single(answers.Select(a => a.OrderId).Distinct());
        Assert.Equal(24, await _shop.StockAsync(sku));
        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        await _shop.WaitForUnitsSoldAsync(sku, 1);
    }

    [Fact]
    public async Task Repeated_request_gets_the_original_response_after_the_order_has_progressed()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        var key = Guid.NewGuid().ToString();

        using var first = await _shop.PostOrderAsync(OrderRequest.For(sku), key);
        var answer = await OrderAnswer.ReadAsync(first);
        await _shop.WaitForStatusAsync(answer!.OrderId, "confirmed");
        using var second = await _shop.PostOrderAsync(OrderRequest.For(sku), key);

        Assert.Equal(HttpStatusCode.Created, second.StatusCode);
        Assert.Equal(first.Headers.Location, second.Headers.Location);
        Assert.Equal(await first.Content.ReadAsStringAsync(), await second.Content.ReadAsStringAsync());
        await _shop.AssertItemsAsync(sku, available: 4, sold: 1);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
    }

    [Fact]
    public async Task Rejection_is_replayed_for_two_minutes_and_then_the_idempotency_key_is_freed()
    {
        var sku = await _shop.NewProductAsync(stock: 0);
        var key = Guid.NewGuid().ToString();
        using var first = await _shop.PostOrderAsync(OrderRequest.For(sku), key);
        await first.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
        await _shop.PutProductAsync(sku, stock: 3);

        await _shop.Memory.AdvanceAsync(TimeSpan.FromSeconds(119));
        using var second = await _shop.PostOrderAsync(OrderRequest.For(sku), key);

        await second.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
        await _shop.Memory.AdvanceAsync(TimeSpan.FromSeconds(1));
        await AssertKeptForADayAsync(await _shop.PlaceOrderAsync(OrderRequest.For(sku), key), sku, key);
    }

    [Fact]
    public async Task Late_rejection_does_not_free_the_idempotency_key_of_a_placed_order()
    {
        var sku = await _shop.NewProductAsync(stock: 0);
        var key = Guid.NewGuid().ToString();
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var slow = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, inventory.Setting);
        OrderAnswer? placed = null;
        inventory.OnReserved = async _ =>
        {
            // Simulates a pause of the slow instance, during which its claim on the key expires.
            ((FakeTimeProvider)_shop.Memory.Clock).Advance(TimeSpan.FromSeconds(7));
            await _shop.PutProductAsync(sku, stock: 2);
            placed = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);
        };

        using var late = await _shop.PostOrderAsync(OrderRequest.For(sku), key, slow.Http);

        Assert.Equal(placed, await OrderAnswer.ReadAsync(late));
        await AssertKeptForADayAsync(placed, sku, key);
    }

    [Fact]
    public async Task Reservation_whose_reply_is_lost_is_repeated_and_reserves_the_items_once()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        await _shop.WaitUntilSettledAsync();
        _shop.Memory.LoseNextReply<AspireRedis.Inventory.Reservations.ReservedItems>();

        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku));

        Assert.Empty(_shop.Memory.State.RepliesToLose);
        await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        await _shop.AssertItemsAsync(sku, available: 4, sold: 1);
    }

    [Fact]
    public async Task Declined_order_keeps_its_idempotency_key()
    {
        var sku = await _shop.NewProductAsync(stock: 1, price: 20_000);
        var key = Guid.NewGuid().ToString();
        var first = await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);
        await _shop.WaitForStatusAsync(first.OrderId, "rejected");

        Assert.Equal(first, await _shop.PlaceOrderAsync(OrderRequest.For(sku), key));
    }

    [Fact]
    public async Task Request_with_two_idempotency_keys_is_rejected()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var body = JsonSerializer.Serialize(OrderRequest.For(sku), JsonSerializerOptions.Web);

        // Sends two headers in a raw request, because HttpClient would combine them.
        var answer = await RawHttp.SendAsync(_shop.Orders.BaseAddress!,
            $"POST /orders HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nIdempotency-Key: one\r\nIdempotency-Key: two\r\n"
            + $"Content-Type: application/json\r\nContent-Length: {body.Length}\r\n\r\n{body}");
        using var joined = await _shop.PostOrderAsync(OrderRequest.For(sku), "one, two");

        Assert.StartsWith("HTTP/1.1 400 ", answer, StringComparison.Ordinal);
        Assert.Contains(InvalidKey, answer, StringComparison.Ordinal);
        await joined.AssertProblemAsync(HttpStatusCode.BadRequest);
        Assert.Equal(1, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Idempotency_key_may_contain_a_comma_only_inside_its_quotes()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        var key = Guid.NewGuid();

        var first = await _shop.PlaceOrderAsync(OrderRequest.For(sku), $"\"{key}, a\"");
        var repeated = await _shop.PlaceOrderAsync(OrderRequest.For(sku), $"\"{key}, a\"");
        var other = await _shop.PlaceOrderAsync(OrderRequest.For(sku), $"\"{key}, b\"");
        using var joined = await _shop.PostOrderAsync(OrderRequest.For(sku), $"\"{key}\", \"a\"");

        Assert.Equal(first.OrderId, repeated.OrderId);
        Assert.NotEqual(first.OrderId, other.OrderId);
        await joined.AssertProblemAsync(HttpStatusCode.BadRequest, InvalidKey);
    }

    [Fact]
    public async Task Idempotency_key_reused_for_a_different_order_is_rejected()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        var key = Guid.NewGuid().ToString();
        await _shop.PlaceOrderAsync(OrderRequest.For(sku), key);

        using var response = await _shop.PostOrderAsync(OrderRequest.For(sku, quantity: 2), key);

        await response.AssertProblemAsync(HttpStatusCode.UnprocessableEntity, "urn:aspireredis:problem:idempotency-key-reused");
        Assert.Equal(4, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Guest_needs_an_idempotency_key_that_a_stranger_cannot_guess()
    {
        var sku = await _shop.NewProductAsync(stock: 1);

        using var response = await _shop.PostOrderAsync(OrderRequest.For(sku), "1");

        await response.AssertProblemAsync(HttpStatusCode.BadRequest, InvalidKey);
        Assert.Equal(1, await _shop.StockAsync(sku));
    }

    [Theory]
    [InlineData("")]
    [InlineData("   ")]
    [InlineData(null)]
    public async Task Blank_or_overlong_idempotency_key_is_rejected(string? key)
    {
        var sku = await _shop.NewProductAsync(stock: 1);

        using var response = await _shop.PostOrderAsync(OrderRequest.For(sku), key ?? new string('k', 256));

        await response.AssertProblemAsync(HttpStatusCode.BadRequest, InvalidKey);
        Assert.Equal(1, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Idempotency_key_of_maximum_length_is_accepted()
    {
        var sku = await _shop.NewProductAsync(stock: 2);
        var key = IdempotencyKey.Of(sku).PadRight(255, 'k');
        var first = await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: sku), key);
        Assert.Equal(first.OrderId, (await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: sku), key)).OrderId);
    }

    private async Task AssertKeptForADayAsync(OrderAnswer? placed, string sku, string key)
    {
        await SkipAsync(TimeSpan.FromHours(23));
        Assert.Equal(placed, await _shop.PlaceOrderAsync(OrderRequest.For(sku), key));
        await SkipAsync(TimeSpan.FromHours(1));
        var stock = await _shop.StockAsync(sku);

        using var late = await _shop.PostOrderAsync(OrderRequest.For(sku), key);

        var earlier = await late.Content.ReadFromJsonAsync<OrderAnswer>();
        Assert.Equal((HttpStatusCode.OK, placed!.OrderId, "confirmed"), (late.StatusCode, earlier!.OrderId, earlier.Status));
        Assert.Equal(stock, await _shop.StockAsync(sku));

        // AdvanceAsync would run the shop's job for each minute.
        async Task SkipAsync(TimeSpan time)
        {
            await _shop.WaitUntilSettledAsync();
            ((FakeTimeProvider)_shop.Memory.Clock).Advance(time);
        }
    }
}
