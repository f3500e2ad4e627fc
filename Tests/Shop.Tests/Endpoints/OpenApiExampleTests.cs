using System.Net.Http.Headers;
using System.Text.Json;
using AspireRedis.Harness;

namespace AspireRedis.Shop.Tests.Endpoints;

public sealed class OpenApiExampleTests
{
    [Fact]
    public async Task Each_example_of_Inventory_succeeds()
    {
        await using var shop = await ShopSystem.StartInMemoryAsync(isManual: false);
        await shop.Inventory.PutProductAsync("chair", stock: 5);
        var document = await shop.Inventory.GetFromJsonAsync<JsonElement>("/openapi/v1.json");
        List<string> answers = [];

        foreach (var path in document.GetProperty("paths").EnumerateObject())
        {
            foreach (var operation in path.Value.EnumerateObject())
            {
                using var request = CreateExample(HttpMethod.Parse(operation.Name), path.Name, operation.Value);
                var line = $"{request.Method} {request.RequestUri}";
                using var response = await shop.Inventory.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
                answers.Add($"{line} {(int)response.StatusCode}");
            }
        }

        string[] expected =
        [
            "PUT /products/shelf 201",
            "DELETE /products/shelf 204",
            "GET /products/chair 200",
            "GET /products 200",
            "GET /product-stream 200",
            "PUT /products/chair/deliveries/delivery-1 200",
            "PUT /products/chair/counts/count-1 200",
            "POST /products/chair/stocktake 200",
            "POST /products/chair/restock 200",
            "GET /products/chair/sales 200",
            "POST /sales/rebuild 202",
            "PUT /reservations/0123456789abcdef0123456789abcdef 200",
        ];
        Assert.Equal(expected.Order(), answers.Order());
    }

    private static HttpRequestMessage CreateExample(HttpMethod method, string path, JsonElement operation)
    {
        if (operation.TryGetProperty("parameters", out var parameters))
        {
            foreach (var parameter in parameters.EnumerateArray().Where(parameter => parameter.GetProperty("in").ValueEquals("path")))
            {
                var name = parameter.GetProperty("name").GetString();
                path = path.Replace($"{{{name}}}", parameter.GetProperty("example").GetString(), StringComparison.Ordinal);
            }
        }

        var request = new HttpRequestMessage(method, path);
        if (operation.TryGetProperty("requestBody", out var body))
        {
            request.Content = JsonContent.Create(body.GetProperty("content").GetProperty("application/json").GetProperty("example"));
        }

        var needsServiceKey = operation.TryGetProperty("description", out var description)
            && description.ToString().Contains("service key", StringComparison.Ordinal);
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", needsServiceKey ? ShopKeys.Service : ShopKeys.Operator);
        return request;
    }
}
