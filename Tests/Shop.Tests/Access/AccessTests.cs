using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.IdentityModel.Tokens;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>
/// Tests the access rules for each endpoint, and compares all endpoints with the table in
/// <c>docs/reference/endpoints.md</c>.
/// </summary>
public sealed class AccessTests(DeployedShop shop) : IClassFixture<DeployedShop>
{
    private const string Customer = "88";

    public static IEnumerable<object[]> Endpoints
        => EndpointTable.Documented.Select(r => new object[] { r.Service, r.Method, r.Route, r.Who });

    [Fact]
    public void Access_table_in_the_docs_lists_every_endpoint_of_every_service()
    {
        var actual = EndpointTable.Sort(shop.Names.SelectMany(s => shop.EndpointsOf(s).Select(e => EndpointTable.RowOf(s, e))));

        Assert.InRange(actual.Count, 31, int.MaxValue);
        Assert.Equal(actual, EndpointTable.Documented);
    }

    [Theory]
    [MemberData(nameof(Endpoints))]
    public async Task Each_endpoint_allows_only_the_callers_listed_in_the_access_table(
        string service, string method, string route, string who)
    {
        foreach (var (caller, token, isAllowed) in new[]
        {
            ("nobody", (string?)null, who == EndpointTable.Anybody),
            ("a wrong key", new string('x', 40), who == EndpointTable.Anybody),
            ("another customer", shop.Issuer.Issue("89"), who == EndpointTable.Anybody),
            ("the customer", shop.Issuer.Issue(Customer), who is EndpointTable.Anybody or EndpointTable.Owners),
            ("a viewer", shop.Issuer.Issue("vic", "shop.viewer"), who is EndpointTable.Anybody or EndpointTable.Viewers),
            ("a service", ShopKeys.Service, who is EndpointTable.Anybody or EndpointTable.Services),
            ("an operator", ShopKeys.Operator, who != EndpointTable.Services),
        })
        {
            using var response = await SendAsync(service, method, route, token);
            if (isAllowed)
            {
                Assert.False(response.StatusCode is HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden,
                    $"{caller} gets {(int)response.StatusCode}");
                continue;
            }
            var isKnown = caller is not ("nobody" or "a wrong key");
            var expected = isKnown ? HttpStatusCode.Forbidden : HttpStatusCode.Unauthorized;
            Assert.True(response.StatusCode == expected, $"{caller} gets {(int)response.StatusCode}");
            await response.AssertProblemAsync(expected);
        }
    }

    [Fact]
    public async Task Token_is_accepted_only_with_a_valid_issuer_audience_and_lifetime()
    {
        using var foreign = RSA.Create(2048);
        foreach (var (token, status) in new[]
        {
            (shop.Issuer.Issue("ann", "openid shop.operator"), HttpStatusCode.OK),
            (shop.Issuer.Issue("ann", "openid"), HttpStatusCode.Forbidden),
            (shop.Issuer.Issue("ann", "shop.operator", audience: "another"), HttpStatusCode.Unauthorized),
            (shop.Issuer.Issue("ann", "shop.operator", issuer: "http://another"), HttpStatusCode.Unauthorized),
            (shop.Issuer.Issue("ann", "shop.operator", expiresInMinutes: -10), HttpStatusCode.Unauthorized),
            (shop.Issuer.Issue("ann", "shop.operator", key: new RsaSecurityKey(foreign) { KeyId = "1" }), HttpStatusCode.Unauthorized),
        })
        {
            using var response = await SendAsync("Orders.Api", "GET", "/operations/api/servers", token);
            Assert.Equal(status, response.StatusCode);
        }
    }

    [Theory]
    [InlineData("shop.viewer")]
    [InlineData("shop.metrics")]
    public async Task Token_with_a_scope_of_the_shop_is_no_customer(string scope)
    {
        using var response = await SendAsync("Orders.Api", "GET", "/orders", shop.Issuer.Issue(Customer, scope));

        await response.AssertProblemAsync(HttpStatusCode.Forbidden);
    }

    [Fact]
    public async Task Scopes_may_be_in_the_claim_scp_as_a_text_or_as_a_list()
    {
        string[] scopes = ["openid", "shop.operator"];

        using var text = await SendAsync("Orders.Api", "GET", "/orders", shop.Issuer.Issue("ann", scp: string.Join(' ', scopes)));
        using var list = await SendAsync("Orders.Api", "GET", "/orders", shop.Issuer.Issue("ann", scp: scopes));
        using var other = await SendAsync("Orders.Api", "GET", "/orders", shop.Issuer.Issue("ann", scp: "openid"));

        Assert.Equal(
            [HttpStatusCode.OK, HttpStatusCode.OK, HttpStatusCode.Forbidden], [text.StatusCode, list.StatusCode, other.StatusCode]);
    }

    [Fact]
    public async Task Audit_log_contains_no_control_characters()
    {
        var token = shop.Issuer.Issue("eve\e[2K\b\u009b\u202e\u2028!", "shop.operator");

        using var response = await SendAsync("Orders.Api", "DELETE", "/orders/%1Bc%08", token);

        await Eventually.HoldsAsync(() =>
        {
            Assert.Contains("eve [2K    ! from 127.0.0.1: DELETE /orders/%1Bc%08 was answered with 404.", shop.Audit);
            return Task.CompletedTask;
        }, "the request is logged");
    }

    [Fact]
    public async Task Audit_log_records_changes_made_by_operators()
    {
        var mark = Guid.NewGuid().ToString("N");
        using (var done = await SendAsync("Orders.Api", "DELETE", $"/orders/{mark}", shop.Issuer.Issue("ann", "shop.operator")))
        {
            Assert.Equal(HttpStatusCode.NotFound, done.StatusCode);
        }
        await Eventually.TrueAsync(() => shop.Audit.Any(l => l.Contains(mark, StringComparison.Ordinal)), "the change is logged");
        Assert.Matches($"^ann from .*: DELETE /orders/{mark} was answered with 404\\.$",
            Assert.Single(shop.Audit, l => l.Contains(mark, StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("/orders?userId=4711", 200)]
    [InlineData("/orders/4711", 404)]
    public async Task Audit_log_records_each_read_of_personal_data_by_an_operator(string path, int status)
    {
        var token = shop.Issuer.Issue("olga", "shop.operator");
        for (var i = 0; i < 15; i++)
        {
            using var response = await SendAsync("Orders.Api", "GET", path, token);
        }

        var entry = $"olga from 127.0.0.1: GET {path} was answered with {status}.";
        await Eventually.TrueAsync(() => shop.Audit.Count(line => line == entry) == 15, "each read is logged");
    }

    [Fact]
    public async Task Audit_log_records_a_change_whose_outcome_is_unknown()
    {
        var sku = Guid.NewGuid().ToString("N");

        // This request throws, because Inventory.Api is unreachable.
        using var response = await SendAsync("Orders.Api", "POST", $"/products/{sku}/flash-sale?buyers=2", ShopKeys.Operator);

        var entry = $"{sku}/flash-sale was answered with 503.";
        await Eventually.TrueAsync(() => shop.Audit.Any(line => line.EndsWith(entry, StringComparison.Ordinal)), "the change is logged");
    }

    [Fact]
    public async Task Unknown_path_or_method_gets_404_or_405_without_authentication()
    {
        using var nothing = await SendAsync("Orders.Api", "GET", "/no/such/place", null);
        await nothing.AssertProblemAsync(HttpStatusCode.NotFound);
        using var method = await SendAsync("Orders.Api", "DELETE", "/orders", null);
        await method.AssertProblemAsync(HttpStatusCode.MethodNotAllowed);
    }

    [Theory]
    [InlineData("Sec-Fetch-Site", "cross-site", true)]
    [InlineData("Sec-Fetch-Site", "same-site", true)]
    [InlineData("Sec-Fetch-Site", "same-origin", false)]
    [InlineData("Origin", "http://evil.example", true)]
    [InlineData("Origin", "null", true)]
    [InlineData("Origin", "https://localhost", false)]
    public async Task Cross_site_requests_can_read_but_not_write(string header, string value, bool isRefused)
    {
        foreach (var method in new[] { HttpMethod.Post, HttpMethod.Get })
        {
            using var request = new HttpRequestMessage(method, "/orders/00000000000000000000000000000000");
            Assert.True(request.Headers.TryAddWithoutValidation(header, value));
            if (method == HttpMethod.Post)
            {
                request.RequestUri = new Uri("/orders", UriKind.Relative);
                request.Content = new StringContent("{}", Encoding.UTF8, "application/json");
            }
            using var response = await shop["Orders.Api"].SendAsync(request);
            await response.AssertProblemAsync(method == HttpMethod.Get ? HttpStatusCode.NotFound
                : isRefused ? HttpStatusCode.Forbidden : HttpStatusCode.BadRequest);
        }
    }

    [Theory]
    [InlineData(Customer, false)]
    [InlineData("89", true)]
    [InlineData(null, false)]
    public async Task Authenticated_customer_cannot_order_as_another_user(string? customer, bool isRefused)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, "/orders");
        request.Headers.Authorization = customer is null ? null : new AuthenticationHeaderValue("Bearer", shop.Issuer.Issue(customer));
        request.Content = new StringContent(
            $$"""{"userId":"{{Customer}}","email":"a@example.org","lines":[{"sku":"not-there","quantity":1}]}""", Encoding.UTF8,
            "application/json");
        using var response = await shop["Orders.Api"].SendAsync(request);
        // An authorized request fails later, because Inventory.Api is not running.
        await response.AssertProblemAsync(isRefused ? HttpStatusCode.Forbidden : HttpStatusCode.ServiceUnavailable);
    }

    [Fact]
    public async Task Request_with_an_unknown_Host_header_is_rejected()
    {
        // Simulates DNS rebinding, in which the host name of an attacker's page resolves to this address, so that the browser considers
        // both the same origin.
        using var request = new HttpRequestMessage(HttpMethod.Get, "/products") { Headers = { Host = "evil.example" } };
        using var response = await shop["Inventory.Api"].SendAsync(request);
        Assert.Equal(HttpStatusCode.BadRequest, response.StatusCode);
    }

    [Fact]
    public async Task Every_API_response_has_restrictive_security_headers()
    {
        foreach (var (path, status) in new[] { ("/health", HttpStatusCode.OK), ("/system", HttpStatusCode.Unauthorized), ("/nothing", HttpStatusCode.NotFound) })
        {
            using var response = await SendAsync("Orders.Api", "GET", path, null);
            Assert.Equal(status, response.StatusCode);
            Assert.Equal("default-src 'none'; frame-ancestors 'none'", response.Headers.GetValues("Content-Security-Policy").Single());
            Assert.Equal("nosniff", response.Headers.GetValues("X-Content-Type-Options").Single());
            Assert.Equal("no-referrer", response.Headers.GetValues("Referrer-Policy").Single());
        }
    }

    private async Task<HttpResponseMessage> SendAsync(string service, string method, string route, string? token)
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        var path = Regex.Replace(route, "{[^}]*}", "x");
        using var request = new HttpRequestMessage(new HttpMethod(method), path == "/orders" ? $"/orders?userId={Customer}" : path);
        request.Headers.Authorization = token is null ? null : new AuthenticationHeaderValue("Bearer", token);
        request.Content = method is "PUT" or "POST" ? new StringContent("{}", Encoding.UTF8, "application/json") : null;
        // Reads only the headers, because event streams never end.
        return await shop[service].SendAsync(request, HttpCompletionOption.ResponseHeadersRead, bound.Token);
    }
}
