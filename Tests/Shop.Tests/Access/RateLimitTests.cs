using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using AspireRedis.Contracts;
using AspireRedis.WebDefaults;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>
/// A shop whose rate limits are not replenished, and whose orders are not paid during a test. Its services
/// trust the client addresses that a proxy reports.
/// </summary>
public sealed class LimitedShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(new() { Replicas = 0, Sentinels = 0 },
    [
        new("RateLimits__orders__TokensPerPeriod", "1"), new("RateLimits__orders__TokenLimit", "500"),
        // Each permit is taken from Redis, so that the tests can count them.
        new("RateLimits__orders__BlockSize", "1"),
        // Long enough for a busy machine.
        new("RateLimits__orders__DecisionTimeout", "00:00:05"),
        new("ASPNETCORE_FORWARDEDHEADERS_ENABLED", "true"),
        new("Orders__PaymentDelay", "01:00:00"), new("Reservations__MaxUnpaidShare", null),
    ]));

public sealed class RateLimitTests(LimitedShopFixture fixture) : IClassFixture<LimitedShopFixture>
{
    private const string QuotaExceeded = "https://iana.org/assignments/http-problem-types#quota-exceeded";

    // Exceeds the limit by so many permits that none are available even in a slow test.
    private const int Debt = 60;

    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Customer_over_the_limit_gets_429_on_all_instances_without_affecting_others()
    {
        var sku = await _shop.NewProductAsync(stock: 10);
        var other = await _shop.StartAnotherAsync(ShopSystem.OrdersApi);
        using (var first = await PostAsync(sku, "203.0.113.7", _shop.Orders))
        {
            Assert.Equal(HttpStatusCode.Created, first.StatusCode);
        }
        await TakeAllPermitsAsync("203.0.113.7");

        using var refused = await PostAsync(sku, "203.0.113.7", other.Http);

        var problem = await refused.AssertProblemAsync(HttpStatusCode.TooManyRequests, QuotaExceeded);
        Assert.Equal("orders", Assert.Single(problem.GetProperty("violated-policies").EnumerateArray()).GetString());
        Assert.InRange(refused.Headers.RetryAfter!.Delta!.Value.TotalSeconds, 1, Debt + 1);
        using var another = await PostAsync(sku, "203.0.113.8", other.Http);
        Assert.Equal(HttpStatusCode.Created, another.StatusCode);
        // This limit does not apply to other endpoints.
        using var get = await _shop.Orders.GetAsync(new Uri("/orders/none", UriKind.Relative));
        await get.AssertProblemAsync(HttpStatusCode.NotFound);
    }

    [Theory]
    [InlineData("203.0.113.30", "203.0.113.30")]
    [InlineData("2001:db8:1:2::7", "2001:db8:1:2::/64")]
    public async Task New_instance_names_the_rate_limit_key_by_the_shared_keyed_hash(string address, string network)
    {
        var sku = await _shop.NewProductAsync(stock: 10);
        await using var orders = await _shop.StartAnotherAsync(
            ShopSystem.OrdersApi,
            // The key expires when the bucket is full again.
            new KeyValuePair<string, string?>("RateLimits__orders__ReplenishmentPeriod", "01:00:00"));

        using var placed = await PostAsync(sku, address, orders.Http);

        Assert.Equal(HttpStatusCode.Created, placed.StatusCode);
        Assert.Contains(KeyOf(network), await _shop.KeysAsync("ratelimit:*"));
        Assert.Empty(await _shop.KeysAsync($"*{network}*"));
    }

    [Fact]
    public async Task Instance_that_never_reached_Redis_limits_each_address_on_its_own()
    {
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi,
            new("ConnectionStrings__redis", "127.0.0.1:1"),
            new("Redis__StaysReadyWithoutRedis", "true"),
            new("RateLimits__orders__TokenLimit", "2"),
            new("RateLimits__orders__ReplenishmentPeriod", "01:00:00"),
            new("RateLimits__orders__DecisionTimeout", "00:00:00.250"));

        using var first = await PostAsync("chair", "203.0.113.40", orders.Http);
        using var second = await PostAsync("chair", "203.0.113.40", orders.Http);
        using var another = await PostAsync("chair", "203.0.113.41", orders.Http);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, first.StatusCode);
        Assert.Equal(HttpStatusCode.TooManyRequests, second.StatusCode);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, another.StatusCode);
    }

    [Fact]
    public async Task Anonymous_callers_cannot_use_up_the_rate_limit_of_a_customer()
    {
        await using var issuer = await TokenIssuer.StartAsync();
        await using var orders = await _shop.StartAnotherAsync(ShopSystem.OrdersApi,
            new("Authentication__Schemes__Bearer__Authority", issuer.Url),
            new("Authentication__Schemes__Bearer__ValidAudience", TokenIssuer.Audience),
            new("Authentication__Schemes__Bearer__RequireHttpsMetadata", "false"));
        var sku = await _shop.NewProductAsync(stock: 10);
        await TakeAllPermitsAsync("203.0.113.9");

        using var stranger = await PostAsync(sku, "203.0.113.9", orders.Http);
        // Uses the same address to show that a customer with a token has a separate limit.
        using var customer = await PostAsync(sku, "203.0.113.9", orders.Http, issuer.Issue("88"));

        Assert.Equal(HttpStatusCode.TooManyRequests, stranger.StatusCode);
        Assert.Equal(HttpStatusCode.Created, customer.StatusCode);
    }

    [Fact]
    public async Task Anonymous_caller_who_never_pays_can_reserve_only_part_of_the_stock()
    {
        var sku = await _shop.NewProductAsync(stock: 60);

        var attempts = await Task.WhenAll(
            Enumerable.Range(0, 30).Select(i => PostAsync(sku, "203.0.113.20", _shop.Orders, userId: $"{i}")));

        var held = (await Task.WhenAll(attempts.Select(OrderAnswer.ReadAsync))).OfType<OrderAnswer>().ToList();
        Assert.Equal(15, held.Count);
        await attempts.First(attempt => !attempt.IsSuccessStatusCode)
            .AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.TooManyUnpaidItems);
        Assert.All(await Task.WhenAll(Enumerable.Range(0, 40).Select(i => PostAsync(sku, $"198.51.100.{i}", _shop.Orders))),
            buyer => Assert.Equal(HttpStatusCode.Created, buyer.StatusCode));

        // An order that has ended no longer counts.
        await _shop.WaitForStatusAsync(held[0].OrderId, "awaitingPayment");
        Assert.True(await _shop.TimeOutPaymentAsync(held[0].OrderId));
        await _shop.AssertItemsAsync(sku, available: 6, reserved: 54);
        using var again = await PostAsync(sku, "203.0.113.20", _shop.Orders);
        Assert.Equal(HttpStatusCode.Created, again.StatusCode);
    }

    private static Task<HttpResponseMessage> PostAsync(
        string sku, string address, HttpClient orders, string? token = null, string userId = "88")
    {
        var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For(sku, 1, userId)) };
        request.Headers.Add("X-Forwarded-For", address);
        request.Headers.Authorization = token is null ? null : new AuthenticationHeaderValue("Bearer", token);
        return orders.SendAsync(request);
    }

    /// <summary>Stores a token bucket with a large deficit.</summary>
    private async Task TakeAllPermitsAsync(string address)
    {
        var time = (string[])(await _shop.Database.ExecuteAsync("TIME"))!;
        var now = (double.Parse(time[0], CultureInfo.InvariantCulture) * 1e6) + double.Parse(time[1], CultureInfo.InvariantCulture);
        double[] state = [now, (500 + Debt) * 1e6, 500, 1e6, 0, 0];
        await _shop.Database.StringSetAsync(
            KeyOf(address), state.SelectMany(BitConverter.GetBytes).ToArray(), TimeSpan.FromMinutes(10));
    }

    private string KeyOf(string address)
    {
        var hash = _shop.OrdersInstance.Get<Pseudonyms>().Of(address);
        return $"ratelimit:orders:Orders.Api:{{{hash}}}:token-bucket";
    }
}
