using System.Net;
using System.Text;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Shop.Tests.Endpoints;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class BadInputTests(MemoryShopFixture fixture) : IAsyncLifetime
{
    private const string Json = "application/json";

    private readonly ShopSystem _shop = fixture.Shop;
    private string _sku = "";

    /// <summary>
    /// Gets the request body, the expected status, and the expected key in <c>errors</c> or part of <c>detail</c>. In the body, replace SKU
    /// with an existing product.
    /// </summary>
    public static TheoryData<string, int, string> BadOrders { get; } = new()
    {
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"no-such-sku","quantity":1}]}""", 404, "no-such-sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":-1}]}""", 400, "lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":0}]}""", 400, "lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1001}]}""", 400, "lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":99999999999}]}""", 400, "$.lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1.5}]}""", 400, "$.lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":"many"}]}""", 400, "$.lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":null}]}""", 400, "lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU"}]}""", 400, "lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"a b","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU\n","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"a}{b","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":7,"quantity":1}]}""", 400, "$.lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1},{"sku":"SKU","quantity":1}]}""", 400, "lines" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1},null]}""", 400, "lines" },
        { """{"userId":"88","email":"a@example.org","lines":[null]}""", 400, "lines" },
        { """{"userId":"88","email":"a@example.org","lines":[]}""", 400, "lines" },
        { """{"userId":"88","email":"a@example.org","lines":null}""", 400, "lines" },
        { """{"userId":"88","email":"a@example.org","lines":{"sku":"SKU","quantity":1}}""", 400, "$.lines" },
        { """{"userId":"88","email":"a@example.org"}""", 400, "lines" },
        { """{"userId":"88","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":null,"lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"not an address","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@example.org\r\nBcc: b@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"<a>@<b>","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a..b@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a b@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@example..org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"Anna <a@example.org>, b","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@b@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":88,"email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "$.userId" },
        { """{"userId":"a\u0000b","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\nb","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\r\nb","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\u001bb","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\u0085b","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\u2028b","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\u202Eb","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"a\u2066b","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"   ","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"\u200B","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"\u3164","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"\u2800\uFEFF","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "userId" },
        { """{"userId":"\uD800","email":"a@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "$.userId" },
        { """{"userId":"88","email":"a@1","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@example.1","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@192.168.0.1","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@example.org.","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"jörg@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@mu\u0308ller.example","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@müller..example","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@-müller.example","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":"1"}]}""", 400, "$.lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1,"quantity":2}]}""", 400, "$.lines[0].quantity" },
        { """{"userId":"88","email":"a@example.org","userId":"89","lines":[{"sku":"SKU","quantity":1}]}""", 400, "$.userId" },
        { """{"userId":"88","email":"a@example.org","EMAIL":"b@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "$.EMAIL" },
        { """{"userId":"88","email":"a@example.org","coupon":"x","lines":[{"sku":"SKU","quantity":1}]}""", 400, "$.coupon" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"SKU","quantity":1,"price":0}]}""", 400, "$.lines[0].price" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":".","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"..","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"...","quantity":1}]}""", 400, "lines[0].sku" },
        { """{"userId":"88","email":"a@example.org","lines":[{"sku":"-_.","quantity":1}]}""", 400, "lines[0].sku" },
        { $$"""{"userId":"88","email":"{{new string('a', 65)}}@example.org","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { $$"""{"userId":"88","email":"a@{{string.Join('.', Enumerable.Repeat(new string('x', 61), 4))}}.example","lines":[{"sku":"SKU","quantity":1}]}""", 400, "email" },
        { """{"userId":"88",""", 400, "not valid" },
        { "[]", 400, "$" },
        { "null", 400, "body" },
        { "{}", 400, "lines" },
        { "", 400, "body" },
        { "certainly not JSON", 400, "not valid" },
    };

    public static TheoryData<string, string, int, string> BadProducts { get; } = new()
    {
        { "SKU", """{"name":"Chair","price":-0.01}""", 400, "price" },
        { "SKU", """{"name":"Chair","price":1.999}""", 400, "price" },
        { "SKU", """{"name":"Chair","price":1e-30}""", 400, "price" },
        { "SKU", """{"name":"Chair","price":1.0000000000000000000000000000000001}""", 400, "price" },
        { "SKU", """{"name":"Chair","price":1000001}""", 400, "price" },
        { "SKU", """{"name":"Chair","price":1e40}""", 400, "$.price" },
        { "SKU", """{"name":"Chair","price":"cheap"}""", 400, "$.price" },
        { "SKU", """{"name":"Chair"}""", 400, "price" },
        { "SKU", """{"price":1}""", 400, "name" },
        { "SKU", """{"name":"","price":1}""", 400, "name" },
        { "SKU", """{"name":null,"price":1}""", 400, "name" },
        { "SKU", """{"name":"a\u0000b","price":1}""", 400, "name" },
        { "SKU", """{"name":"a\nb","price":1}""", 400, "name" },
        { "SKU", """{"name":"a\tb","price":1}""", 400, "name" },
        { "SKU", """{"name":"a\u202Eb","price":1}""", 400, "name" },
        { "SKU", """{"name":"a\u2069b","price":1}""", 400, "name" },
        { "SKU", """{"name":"   ","price":1}""", 400, "name" },
        { "SKU", """{"name":"\u200B\u200D","price":1}""", 400, "name" },
        { "SKU", """{"name":"Chair","price":1e99999999999}""", 400, "$.price" },
        { "SKU", """{"name":"Chair","price":"1"}""", 400, "$.price" },
        { "SKU", """{"name":"Chair","price":1,"price":2}""", 400, "$.price" },
        { "SKU", """{"name":"Chair","price":1,"colour":"red"}""", 400, "$.colour" },
        { "...", """{"name":"Chair","price":1}""", 400, "sku" },
        { "-_.", """{"name":"Chair","price":1}""", 400, "sku" },
        { "SKU", "[]", 400, "$" },
        { "SKU", "", 400, "body" },
        { "SKU", "{", 400, "not valid" },
        { "a%20b", """{"name":"Chair","price":1}""", 400, "sku" },
        { "a%7Bb%7D", """{"name":"Chair","price":1}""", 400, "sku" },
        { "a%0A", """{"name":"Chair","price":1}""", 400, "sku" },
        { "%C3%A9", """{"name":"Chair","price":1}""", 400, "sku" },
        { new string('x', 65), """{"name":"Chair","price":1}""", 400, "sku" },
    };

    public static TheoryData<string, string, int, string> BadReservations { get; } = new()
    {
        { "bad-1", """{"holder":"h","lines":[{"sku":"no-such-sku","quantity":1}]}""", 404, "no-such-sku" },
        { "bad-2", """{"holder":"h","lines":[{"sku":"SKU","quantity":0}]}""", 400, "lines[0].quantity" },
        { "bad-3", """{"holder":"h","lines":[{"sku":"SKU","quantity":-3}]}""", 400, "lines[0].quantity" },
        { "bad-4", """{"holder":"h","lines":[{"sku":"SKU","quantity":1001}]}""", 400, "lines[0].quantity" },
        { "bad-5", """{"holder":"h","lines":[{"sku":"SKU","quantity":5000000000}]}""", 400, "$.lines[0].quantity" },
        { "bad-6", """{"holder":"h","lines":[{"sku":"SKU"}]}""", 400, "lines[0].quantity" },
        { "bad-7", """{"holder":"h","lines":[{"quantity":1}]}""", 400, "lines[0].sku" },
        { "bad-8", """{"holder":"h","lines":[{"sku":"a b","quantity":1}]}""", 400, "lines[0].sku" },
        { "bad-9", """{"holder":"h","lines":[{"sku":"SKU","quantity":1},null]}""", 400, "lines" },
        { "...", """{"holder":"h","lines":[{"sku":"SKU","quantity":1}]}""", 400, "orderId" },
        { "bad-17", """{"holder":"h","lines":[{"sku":"SKU","quantity":"1"}]}""", 400, "$.lines[0].quantity" },
        { "bad-18", """{"holder":"h","lines":[{"sku":"SKU","quantity":1}],"lines":[]}""", 400, "$.lines" },
        { "bad-19", """{"holder":"h","lines":[{"sku":"SKU","quantity":1}],"urgent":true}""", 400, "$.urgent" },
        { "bad-10", """{"holder":"h","lines":[{"sku":"SKU","quantity":1},{"sku":"SKU","quantity":1}]}""", 400, "lines" },
        { "bad-11", """{"holder":"h","lines":[]}""", 400, "lines" },
        { "bad-12", """{"holder":"h","lines":null}""", 400, "lines" },
        { "bad-20", """{"lines":[{"sku":"SKU","quantity":1}]}""", 400, "holder" },
        { "bad-21", """{"holder":"a/b","lines":[{"sku":"SKU","quantity":1}]}""", 400, "holder" },
        { "bad-13", "{}", 400, "lines" },
        { "bad-14", "null", 400, "body" },
        { "bad-15", "", 400, "body" },
        { "bad-16", """{"holder":"h","lines":"SKU"}""", 400, "$.lines" },
        { "bad%20id", """{"holder":"h","lines":[{"sku":"SKU","quantity":1}]}""", 400, "orderId" },
    };

    public async ValueTask InitializeAsync() => _sku = await _shop.NewProductAsync(stock: 5, price: 10);

    // Invalid requests must not change the product. An accepted order would reduce its stock.
    public async ValueTask DisposeAsync()
        => Assert.Equal(new ProductState(_sku, "Chair", 10, 5), await _shop.Inventory.GetFromJsonAsync<ProductState>($"/products/{_sku}"));

    [Theory]
    [InlineData("Orders__PaymentTimeout", ShopSystem.OrdersApi)]
    [InlineData("Live__Heartbeat", ShopSystem.OrdersApi)]
    [InlineData("Requests__Timeout", ShopSystem.OrdersApi)]
    [InlineData("Drain__For", ShopSystem.InventoryApi)]
    [InlineData("Reservations__UnplacedOrderTimeout", ShopSystem.InventoryApi)]
    [InlineData("Mail__Smtp__Timeout", ShopSystem.NotificationsWorker)]
    public async Task Number_as_a_duration_stops_the_start_of_a_service(string variable, string service)
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(
            () => _shop.StartAnotherAsync(service, KeyValuePair.Create(variable, (string?)"1")));

        var key = variable.Replace("__", ":", StringComparison.Ordinal);
        Assert.Contains($"'{key}' is '1', but must be [d.]hh:mm:ss", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(" Anna@Example.org\t", "Anna@Example.org")]
    [InlineData("anna@müller.example", "anna@xn--mller-kva.example")]
    [InlineData("anna@MÜLLER.example", "anna@xn--mller-kva.example")]
    [InlineData("anna@пример.рф", "anna@xn--e1afmkfd.xn--p1ai")]
    public async Task Address_is_stored_in_its_ASCII_form(string typed, string stored)
    {
        var answer = await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1), email: typed));

        var recipient = await _shop.OrdersInstance.Get<IRedisStore>().GetAsync<Recipient>(answer.OrderId);
        Assert.Equal(stored, recipient!.Email);
    }

    [Theory]
    [InlineData("memory")]
    [InlineData("region, region")]
    public async Task Unsupported_Durability_header_is_rejected(string level)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For(_sku)) };
        request.Headers.Add("Durability", level);
        using var response = await _shop.Orders.SendAsync(request);
        var problem = await response.AssertProblemAsync(HttpStatusCode.BadRequest);
        Assert.Contains("'region'", problem.Messages(), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(BadOrders))]
    public Task Bad_order_is_rejected_with_a_reason(string body, int status, string reason)
        => AssertRefusedAsync(_shop.Orders, HttpMethod.Post, "/orders", body, status, reason);

    [Theory]
    [MemberData(nameof(BadProducts))]
    public Task Bad_product_is_rejected_with_a_reason(string sku, string body, int status, string reason)
        => AssertRefusedAsync(_shop.Inventory, HttpMethod.Put, $"/products/{sku}", body, status, reason);

    [Theory]
    [InlineData("deliveries/1", "{}", "quantity")]
    [InlineData("deliveries/1", """{"quantity":-1}""", "quantity")]
    [InlineData("counts/1", """{"quantity":1000001}""", "quantity")]
    [InlineData("counts/1", """{"quantity":1.5}""", "$.quantity")]
    [InlineData("counts/a%20b", """{"quantity":1}""", "id")]
    public Task Bad_stock_change_is_rejected_with_a_reason(string change, string body, string reason)
        => AssertRefusedAsync(_shop.Inventory, HttpMethod.Put, $"/products/SKU/{change}", body, 400, reason);

    [Theory]
    [MemberData(nameof(BadReservations))]
    public Task Bad_reservation_is_rejected_with_a_reason(string orderId, string body, int status, string reason)
        => AssertRefusedAsync(_shop.Inventory, HttpMethod.Put, $"/reservations/{orderId}", body, status, reason);

    [Fact]
    public async Task Quoted_charset_is_accepted()
    {
        using var content = new StringContent("""{"name":"Chair","price":1}""");
        content.Headers.ContentType!.CharSet = "\"utf-8\"";
        content.Headers.ContentType.MediaType = "application/json";

        using var response = await _shop.Inventory.PutAsync($"/products/{ShopSystem.NewSku()}", content);

        Assert.Equal(HttpStatusCode.Created, response.StatusCode);
    }

    [Theory]
    [InlineData("POST", "orders", "text/plain")]
    [InlineData("POST", "orders", null)]
    [InlineData("PUT", "products/SKU", "application/xml")]
    [InlineData("PUT", "reservations/bad-20", "text/plain")]
    [InlineData("POST", "orders", "application/json; charset=bogus")]
    [InlineData("POST", "orders", "application/json; charset=utf-7")]
    [InlineData("PUT", "products/SKU", "application/json; charset=bogus")]
    [InlineData("PUT", "products/SKU", "application/json; charset=\"bogus\"")]
    [InlineData("PUT", "reservations/bad-20", "application/json; charset=bogus")]
    public async Task Unsupported_content_type_gets_415(string method, string path, string? contentType)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), $"/{path.Replace("SKU", _sku, StringComparison.Ordinal)}")
        {
            Content = new ByteArrayContent("""{"lines":[]}"""u8.ToArray()),
        };
        if (contentType is not null)
        {
            Assert.True(request.Content.Headers.TryAddWithoutValidation("Content-Type", contentType));
        }
        using var response = await ApiOf(path).SendAsync(request);
        await response.AssertProblemAsync(HttpStatusCode.UnsupportedMediaType);
    }

    [Theory]
    [InlineData("POST", "orders", false)]
    [InlineData("POST", "orders", true)]
    [InlineData("PUT", "products/SKU", false)]
    [InlineData("PUT", "reservations/bad-21", false)]
    public async Task Oversized_body_gets_413(string method, string path, bool chunked)
    {
        var body = $$"""{"userId":"{{new string('8', 70_000)}}","name":"{{new string('8', 70_000)}}","lines":[]}""";
        using var request = new HttpRequestMessage(new HttpMethod(method), $"/{path.Replace("SKU", _sku, StringComparison.Ordinal)}")
        {
            Content = new StringContent(body, Encoding.UTF8, Json),
        };
        request.Headers.TransferEncodingChunked = chunked;
        using var response = await ApiOf(path).SendAsync(request);
        var problem = await response.AssertProblemAsync(HttpStatusCode.RequestEntityTooLarge);
        Assert.Contains("at most 65536 bytes", problem.GetProperty("detail").GetString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("GET", "orders/00000000000000000000000000000000", 404)]
    [InlineData("GET", "orders/not-an-id", 404)]
    [InlineData("GET", "orders/..%2F..%2Fhealth", 404)]
    [InlineData("GET", "orders/0/lines", 404)]
    [InlineData("PATCH", "orders", 405)]
    [InlineData("PUT", "orders/00000000000000000000000000000000", 405)]
    [InlineData("GET", "products/no-such-sku", 404)]
    [InlineData("GET", "products/a%20b", 404)]
    [InlineData("GET", "products/no-such-sku/sales", 404)]
    [InlineData("POST", "products", 405)]
    [InlineData("POST", "products/SKU", 405)]
    [InlineData("GET", "reservations/bad-22", 405)]
    [InlineData("DELETE", "reservations/bad-22", 405)]
    public async Task Unknown_path_or_method_gets_problem_details(string method, string path, int status)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), $"/{path.Replace("SKU", _sku, StringComparison.Ordinal)}");
        using var response = await ApiOf(path).SendAsync(request);
        await response.AssertProblemAsync((HttpStatusCode)status);
    }

    [Theory]
    [InlineData("products/no-such-sku")]
    [InlineData("products/a%20b")]
    [InlineData("products/no-such-sku/sales")]
    public async Task Unknown_SKU_gets_the_same_problem_type_on_every_endpoint(string path)
    {
        using var response = await _shop.Inventory.GetAsync($"/{path}");
        await response.AssertProblemAsync(HttpStatusCode.NotFound, ProblemTypes.UnknownSku);
    }

    [Theory]
    [InlineData("products", HttpStatusCode.OK)]
    [InlineData("products/SKU", HttpStatusCode.OK)]
    [InlineData("products/upstream", HttpStatusCode.NotFound)]
    [InlineData("product-stream", HttpStatusCode.MethodNotAllowed)]
    [InlineData("product-stream/", HttpStatusCode.MethodNotAllowed)]
    public async Task HEAD_is_accepted_except_by_live_streams(string path, HttpStatusCode status)
    {
        foreach (var api in new[] { _shop.Inventory, _shop.Orders })
        {
            using var request = new HttpRequestMessage(HttpMethod.Head, $"/{path.Replace("SKU", _sku, StringComparison.Ordinal)}");
            using var response = await api.SendAsync(request);
            Assert.Equal(status, response.StatusCode);
            Assert.Empty(await response.Content.ReadAsByteArrayAsync());
        }
    }

    [Fact]
    public async Task Repeated_query_parameter_gets_400()
    {
        using var response = await _shop.Orders.GetAsync("/orders?userId=88&userId=99");
        Assert.Equal(["userId"], (await response.AssertProblemAsync(HttpStatusCode.BadRequest)).ErrorKeys());
    }

    [Fact]
    public async Task Product_named_stream_does_not_clash_with_the_live_stream_route()
    {
        await _shop.PutProductAsync("stream", stock: 3);
        Assert.Equal(3, await _shop.StockAsync("stream"));
    }

    [Fact]
    public async Task Text_in_any_language_is_accepted()
    {
        var sku = ShopSystem.NewSku();
        const string Name = "כיסא משרדי „Größe 4“ 椅子 👩\u200D💻 O'Neill";
        await _shop.PutProductAsync(sku, stock: 1, name: Name);
        Assert.Equal(Name, (await _shop.Inventory.GetFromJsonAsync<ProductState>($"/products/{sku}"))!.Name);
    }

    [Theory]
    [InlineData("10.00", 10)]
    [InlineData("1e1", 10)]
    [InlineData("1000e-2", 10)]
    public async Task Price_accepts_every_JSON_number_format(string written, int price)
    {
        var sku = ShopSystem.NewSku();
        using var content = new StringContent($$"""{"name":"Chair","price":{{written}}}""", Encoding.UTF8, Json);
        using var response = await _shop.Inventory.PutAsync($"/products/{sku}", content);
        Assert.Equal(HttpStatusCode.Created, response.StatusCode);
        Assert.Equal(price, (await _shop.Inventory.GetFromJsonAsync<ProductState>($"/products/{sku}"))!.Price);
    }

    [Fact]
    public async Task OpenAPI_documents_list_the_endpoints()
    {
        var orders = await PathsAsync(_shop.Orders);
        Assert.Equal(["get", "post"], Methods(orders, "/orders"));
        Assert.Equal(["delete", "get"], Methods(orders, "/orders/{orderId}"));

        var inventory = await PathsAsync(_shop.Inventory);
        Assert.Equal(["get"], Methods(inventory, "/products"));
        Assert.Equal(["delete", "get", "put"], Methods(inventory, "/products/{sku}"));
        Assert.Equal(["get"], Methods(inventory, "/products/{sku}/sales"));
        Assert.Equal(["put"], Methods(inventory, "/reservations/{orderId}"));

        static async Task<JsonElement> PathsAsync(HttpClient api)
        {
            var document = await api.GetFromJsonAsync<JsonElement>("/openapi/v1.json");
            Assert.StartsWith("3.", document.GetProperty("openapi").GetString(), StringComparison.Ordinal);
            return document.GetProperty("paths");
        }

        static string[] Methods(JsonElement paths, string path)
            => [.. paths.GetProperty(path).EnumerateObject().Select(m => m.Name).Order()];
    }

    private HttpClient ApiOf(string path) => path.StartsWith("orders", StringComparison.Ordinal) ? _shop.Orders : _shop.Inventory;

    private async Task AssertRefusedAsync(HttpClient api, HttpMethod method, string path, string body, int status, string reason)
    {
        using var request = new HttpRequestMessage(method, path.Replace("SKU", _sku, StringComparison.Ordinal))
        {
            Content = new StringContent(body.Replace("SKU", _sku, StringComparison.Ordinal), Encoding.UTF8, Json),
        };
        using var response = await api.SendAsync(request);

        var problem = await response.AssertProblemAsync((HttpStatusCode)status);
        var detail = problem.TryGetProperty("detail", out var text) ? text.GetString() : null;
        // The messages are for callers, so they must use JSON names instead of internal type names.
        Assert.DoesNotMatch(
            @"\b([Ff]ield|array type|UserId|Email|Lines|Sku|Quantity|Name|Price|Stock|System|Nullable|RegularExpression|regular expression)\b", problem.Messages());
        Assert.True(
            problem.ErrorKeys().Any(key => key.StartsWith(reason, StringComparison.Ordinal))
            || detail?.Contains(reason, StringComparison.Ordinal) == true,
            $"Neither 'errors' nor 'detail' mentions {reason}: {problem}");
    }
}
