using System.Net;
using System.Text.Json;
using AspireRedis.Chaos.Regions;

namespace AspireRedis.Upgrade.Tests.Support;

/// <summary>Calls the shop of one region. Each customer has one idempotency key, so a repeated order is the same order.</summary>
internal static class ShopClient
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);

    /// <summary>Places an order, and returns its id. As a client would, it retries while the region becomes active.</summary>
    public static async Task<string> OrderAsync(this RegionSite site, string customer, string sku, int quantity)
    {
        var orderId = "";
        await Eventually.HoldsAsync(
            async () =>
            {
                using var request = new HttpRequestMessage(HttpMethod.Post, "/orders");
                request.Headers.Add("Idempotency-Key", IdempotencyKey.Of(customer));
                var lines = new[] { new { sku, quantity } };
                request.Content = JsonContent.Create(new { userId = customer, email = $"{customer}@example.org", lines });
                using var response = await site.Orders.Http.SendAsync(request);
                var body = await response.Content.ReadAsStringAsync();
                Assert.True(response.StatusCode == HttpStatusCode.Created, $"{response.StatusCode} {body}");
                orderId = JsonElement.Parse(body).GetProperty("orderId").GetString()!;
            },
            $"{site.Name} accepts the order of {customer}",
            s_bound);
        return orderId;
    }

    /// <summary>Waits until a response has some values, such as <c>onHand=7 reserved=0</c>.</summary>
    public static Task UntilAsync(this ServiceInstance service, string path, string values) => Eventually.HoldsAsync(
        async () =>
        {
            var json = await service.Http.GetFromJsonAsync<JsonElement>(path);
            var names = values.Split(' ').Select(value => value.Split('=')[0]);
            Assert.Equal(values, string.Join(' ', names.Select(name => $"{name}={json.GetProperty(name)}")));
        },
        $"{path} has {values}",
        s_bound);
}
