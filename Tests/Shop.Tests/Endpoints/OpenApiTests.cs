using System.Net;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace AspireRedis.Shop.Tests.Endpoints;

[Collection(nameof(MemoryShop))]
[Trait("Speed", "Fast")]
public sealed class OpenApiTests(MemoryShopFixture fixture)
{
    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task OpenAPI_document_marks_the_endpoints_that_require_a_bearer_token()
    {
        var document = await DocumentAsync(_shop.Inventory);
        var scheme = document.GetProperty("components").GetProperty("securitySchemes").GetProperty("Bearer");
        Assert.Equal(("http", "bearer"), (scheme.GetProperty("type").GetString(), scheme.GetProperty("scheme").GetString()));
        var product = document.GetProperty("paths").GetProperty("/products/{sku}");
        Assert.True(product.GetProperty("put").GetProperty("security")[0].TryGetProperty("Bearer", out _));
        Assert.False(product.GetProperty("get").TryGetProperty("security", out _));
    }

    [Fact]
    public async Task OpenAPI_document_describes_the_idempotency_key_and_its_errors()
    {
        var placing = (await DocumentAsync(_shop.Orders)).GetProperty("paths").GetProperty("/orders").GetProperty("post");

        var headers = placing.GetProperty("parameters").EnumerateArray().Select(header => header.GetProperty("name").GetString());
        Assert.Equal(["Durability", "Idempotency-Key"], headers.Order());
        Assert.Equal("200 201 400 401 403 404 409 410 422 429 503 504", StatusesOf(placing));
    }

    [Theory]
    [InlineData("/products", "get", "200 400 503 504")]
    [InlineData("/products/{sku}", "get", "200 404 412 503 504")]
    [InlineData("/products/{sku}/counts/{id}", "put", "200 400 401 403 404 409 412 503 504")]
    public async Task OpenAPI_document_lists_the_error_statuses_of_an_endpoint(string path, string method, string statuses)
    {
        var document = await DocumentAsync(_shop.Inventory);

        Assert.Equal(statuses, StatusesOf(document.GetProperty("paths").GetProperty(path).GetProperty(method)));
        Assert.True(document.GetProperty("components").GetProperty("schemas").TryGetProperty("ProblemDetails", out _));
    }

    [Fact]
    public async Task Only_the_existing_document_has_a_route()
    {
        foreach (var api in new[] { _shop.Orders, _shop.Inventory })
        {
            using var unknown = await api.GetAsync("/openapi/other.json");
            using var withQuery = await api.GetAsync("/openapi/v1.json?documentName=other");

            // The endpoint would keep the name in memory, and answer with plain text.
            await unknown.AssertProblemAsync(HttpStatusCode.NotFound);
            Assert.Equal(HttpStatusCode.OK, withQuery.StatusCode);
        }
    }

    [Fact]
    public async Task Document_does_not_depend_on_the_request()
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, "/openapi/v1.json") { Headers = { Host = "localhost:1" } };

        using var response = await _shop.Orders.SendAsync(request);

        Assert.Equal(await _shop.Orders.GetStringAsync("/openapi/v1.json"), await response.Content.ReadAsStringAsync());
    }

    [Fact]
    public async Task API_browser_page_loads_no_external_resources()
    {
        foreach (var api in new[] { _shop.Orders, _shop.Inventory })
        {
            using var response = await api.GetAsync("/scalar/");
            var page = await response.Content.ReadAsStringAsync();
            Assert.True(response.IsSuccessStatusCode, page);
            Assert.DoesNotContain("//", Regex.Replace(page, "^\\s*//.*$", "", RegexOptions.Multiline), StringComparison.Ordinal);
            Assert.Contains("openapi/v1.json", page, StringComparison.Ordinal);
            var scripts = Regex.Matches(page, "<script[^>]* src=\"([^\"]+)\"");
            Assert.NotEmpty(scripts);
            foreach (Match script in scripts)
            {
                using var loaded = await api.GetAsync(new Uri(new Uri(api.BaseAddress!, "/scalar/"), script.Groups[1].Value));
                Assert.True(loaded.IsSuccessStatusCode, script.Value);
            }
        }
    }

    private static string StatusesOf(JsonElement operation)
        => string.Join(' ', operation.GetProperty("responses").EnumerateObject().Select(response => response.Name).Order());

    private static Task<JsonElement> DocumentAsync(HttpClient api) => api.GetFromJsonAsync<JsonElement>("/openapi/v1.json");
}
