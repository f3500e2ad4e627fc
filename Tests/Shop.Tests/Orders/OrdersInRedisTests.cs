using System.Net;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>Tests orders on real Redis with a replica. Some of these tests read or delete keys.</summary>
public sealed class OrdersInRedisTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Order_is_accepted_confirmed_emailed_and_counted()
    {
        var sku = await _shop.NewProductAsync(stock: 1, price: 49.90m);

        using var response = await _shop.PostOrderAsync(OrderRequest.For(sku, email: "buyer@example.org"));

        Assert.Equal(HttpStatusCode.Created, response.StatusCode);
        var answer = (await response.Content.ReadFromJsonAsync<OrderAnswer>())!;
        Assert.Equal(new OrderAnswer(answer.OrderId, "placed", 49.90m, "replica"), answer);
        Assert.Equal($"/orders/{answer.OrderId}", response.Headers.Location?.ToString());

        await _shop.WaitForStatusAsync(answer.OrderId, "confirmed");
        var order = await _shop.GetOrderAsync(answer.OrderId);
        Assert.Equal("88", order.UserId);
        Assert.Equal(49.90m, order.Total);
        Assert.Equal([new OrderStateLine(sku, 1, 49.90m)], order.Lines);

        var mail = await _shop.WaitForMailAsync(answer.OrderId);
        Assert.Equal("buyer@example.org", mail.To);
        Assert.Equal($"Your order {answer.OrderId} is confirmed", mail.Subject);
        Assert.Contains($"1 x {sku} at 49.90", mail.Text, StringComparison.Ordinal);
        Assert.Contains("Total: 49.90", mail.Text, StringComparison.Ordinal);

        await _shop.AssertItemsAsync(sku, available: 0, sold: 1);
    }

    [Fact]
    public async Task Order_events_are_readable_in_Redis_and_determine_the_email_Message_ID()
    {
        var sku = await _shop.NewProductAsync(stock: 1, price: 12.5m);
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: "user 7", email: "reader@example.org"));
        var mail = await _shop.WaitForMailAsync(answer.OrderId);

        var placed = Assert.Single(await _shop.EntriesAsync(ShopSystem.OrderEvents, answer.OrderId));
        Assert.Equal("user 7", placed["userId"]);
        Assert.Equal(12.5m, (decimal)placed["totalCost"]);
        Assert.Equal("order-placed", placed["event_type"]);

        var requested = Assert.Single(await _shop.EntriesAsync(ShopSystem.Mails, answer.OrderId));
        Assert.Equal(mail.Subject, requested["subject"]);

        Assert.Equal($"{requested["event_id"]}@example.org", mail.MessageId);
    }

    [Fact]
    public async Task Second_instance_of_each_service_shares_the_work()
    {
        const int Count = 6;
        var sku = await _shop.NewProductAsync(Count);
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi);
        await using var inventory = await _shop.StartAnotherAsync(ShopSystem.InventoryApi);
        await using var worker = await _shop.StartAnotherAsync(ShopSystem.NotificationsWorker);

        var answers = await Task.WhenAll(Enumerable.Range(0, Count).Select(i =>
            _shop.PlaceOrderAsync(OrderRequest.For(sku), orders: i % 2 == 0 ? orders.Http : null)));

        foreach (var answer in answers)
        {
            await _shop.AssertConfirmedAndMailedOnceAsync(answer.OrderId);
        }
        Assert.Equal(0, await _shop.StockAsync(sku));
        await _shop.WaitForUnitsSoldAsync(sku, Count);
        await Task.WhenAll(orders.StopAsync(), inventory.StopAsync(), worker.StopAsync());
        await _shop.WaitUntilSettledAsync();
    }

    [Fact]
    public async Task Stalled_request_places_no_order_after_its_retry_was_rejected()
    {
        var sku = await _shop.NewProductAsync(stock: 1);
        var (request, key) = (OrderRequest.For(sku, userId: sku), Guid.NewGuid().ToString());
        await using var inventory = await InventoryProxy.StartAsync(_shop.InventoryInstance.Url);
        await using var slow = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, inventory.Setting);
        HttpStatusCode? repeated = null;
        inventory.OnReserved = async _ =>
        {
            // To the repetition, it looks as if another customer had the last item and the first attempt had not reserved yet.
            var reservation = Assert.Single(await _shop.KeysAsync($"reserved-items:*:{sku}/*"));
            await _shop.Database.KeyDeleteAsync(reservation);
            await _shop.Database.KeyDeleteAsync(await FindIdempotencyKeyAsync(reservation[^32..]) + ":claim");
            using var response = await _shop.PostOrderAsync(request, key);
            repeated = response.StatusCode;
        };

        using var late = await _shop.PostOrderAsync(request, key, slow.Http);

        Assert.Equal((HttpStatusCode.Conflict, HttpStatusCode.Conflict), (repeated, late.StatusCode));
        Assert.Empty((await _shop.ListOrdersAsync(sku)).Orders);
    }

    [Fact]
    public async Task Reused_idempotency_key_does_not_restore_a_deleted_order()
    {
        var sku = await _shop.NewProductAsync(stock: 2);
        var (request, key) = (OrderRequest.For(sku, userId: sku), Guid.NewGuid().ToString());
        var orderId = (await _shop.PlaceOrderAsync(request, key)).OrderId;
        await _shop.AssertConfirmedAndMailedOnceAsync(orderId);
        await _shop.DeleteOrderAsync(orderId);
        Assert.Equal(orderId, (await _shop.PlaceOrderAsync(request, key)).OrderId);
        await _shop.Database.KeyDeleteAsync(await FindIdempotencyKeyAsync(orderId));

        using var repeated = await _shop.PostOrderAsync(request, key);

        await repeated.AssertProblemAsync(HttpStatusCode.Gone);
        Assert.Empty((await _shop.ListOrdersAsync(sku)).Orders);
        Assert.Empty(await _shop.KeysAsync($"recipient:*{orderId}"));
        await _shop.AssertItemsAsync(sku, available: 1, sold: 1);
    }

    [Fact]
    public async Task Guest_or_expired_token_cannot_use_the_idempotency_key_of_a_customer()
    {
        await using var issuer = await TokenIssuer.StartAsync();
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi,
            new("Authentication__Schemes__Bearer__Authority", issuer.Url),
            new("Authentication__Schemes__Bearer__ValidAudience", TokenIssuer.Audience),
            new("Authentication__Schemes__Bearer__RequireHttpsMetadata", "false"));
        using var customer = new HttpClient { BaseAddress = orders.Address };
        var sku = await _shop.NewProductAsync(stock: 5);
        var order = OrderRequest.For(sku, userId: sku);
        customer.DefaultRequestHeaders.Authorization = new("Bearer", issuer.Issue(sku));
        var placed = await _shop.PlaceOrderAsync(order, IdempotencyKey.Of(sku), customer);
        var withShortKey = await _shop.PlaceOrderAsync(order, "cart-1", customer);
        customer.DefaultRequestHeaders.Authorization = new("Bearer", issuer.Issue("other"));
        var ofOther = await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: "other"), "cart-1", customer);

        customer.DefaultRequestHeaders.Authorization = new("Bearer", issuer.Issue(sku, expiresInMinutes: -60));
        using var expired = await _shop.PostOrderAsync(order, "cart-1", customer);
        var ofGuest = await _shop.PlaceOrderAsync(order, IdempotencyKey.Of(sku));

        await expired.AssertProblemAsync(HttpStatusCode.Unauthorized);
        Assert.NotEqual(placed.OrderId, ofGuest.OrderId);
        Assert.NotEqual(withShortKey.OrderId, ofOther.OrderId);
    }

    [Fact]
    public async Task Token_is_refused_if_no_issuer_is_configured()
    {
        await using var issuer = await TokenIssuer.StartAsync();
        using var http = new HttpClient { BaseAddress = _shop.OrdersInstance.Address };
        http.DefaultRequestHeaders.Authorization = new("Bearer", issuer.Issue("eve", "shop.operator"));

        using var response = await http.GetAsync("/orders?userId=88");

        await response.AssertProblemAsync(HttpStatusCode.Unauthorized);
    }

    [Fact]
    public async Task Health_names_the_problem_if_orders_fail_because_of_a_wrong_service_key()
    {
        KeyValuePair<string, string?> wrongKey = new("Authentication__ServiceKey", new string('z', 40));
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi, wrongKey);

        using var response = await _shop.PostOrderAsync(OrderRequest.For("chair"), orders: orders.Http);

        await response.AssertProblemAsync(HttpStatusCode.ServiceUnavailable);
        Assert.Contains("Inventory.Api answered with status 401", await orders.Http.GetStringAsync("/health"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Region_durability_is_rejected_without_a_standby()
    {
        var sku = await _shop.NewProductAsync(stock: 5);
        using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For(sku)) };
        request.Headers.Add("Durability", "region");

        using var response = await _shop.Orders.SendAsync(request);

        var problem = await response.AssertProblemAsync(HttpStatusCode.UnprocessableEntity);
        Assert.Contains("standby region", problem.Messages(), StringComparison.Ordinal);
        Assert.Equal(5, await _shop.StockAsync(sku));
    }

    [Fact]
    public async Task Repeated_order_does_not_ignore_its_Durability_header()
    {
        var order = OrderRequest.For(await _shop.NewProductAsync(stock: 5));
        var key = Guid.NewGuid().ToString();

        Assert.Equal(HttpStatusCode.Created, await SendAsync(durability: null));
        Assert.Equal(HttpStatusCode.UnprocessableEntity, await SendAsync("region"));
        Assert.Equal(HttpStatusCode.BadRequest, await SendAsync("galaxy"));
        Assert.Equal(HttpStatusCode.Created, await SendAsync(durability: null));

        async Task<HttpStatusCode> SendAsync(string? durability)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(order) };
            request.Headers.Add("Idempotency-Key", key);
            if (durability is not null)
            {
                request.Headers.Add("Durability", durability);
            }
            using var response = await _shop.Orders.SendAsync(request);
            return response.StatusCode;
        }
    }

    private async Task<string> FindIdempotencyKeyAsync(string orderId)
    {
        var keys = await _shop.KeysAsync("idempotency:*:key:*");
        return keys.Single(key => _shop.Database.StringGet(key).ToString().Contains(orderId, StringComparison.Ordinal));
    }
}
