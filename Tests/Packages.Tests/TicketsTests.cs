using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using Aspire.Hosting.Testing;
using AspireRedis.Testing;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests the web sample, both standalone and with its AppHost.</summary>
public sealed class ApiTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(4);

    [Fact]
    public async Task An_item_is_taken_until_there_is_none()
    {
        var url = ShopServices.NewUrl();
        await using var api = ServiceProcess.StartDotNet(BuiltProject.Path("samples/Api"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ASPNETCORE_URLS"] = url,
            ["ASPNETCORE_ENVIRONMENT"] = "Development",
        });
        await api.WaitHealthyAsync(new Uri($"{url}/health"));
        using var http = new HttpClient { BaseAddress = new Uri(url) };

        await AssertSoldOutAsync(http);
    }

    [Fact]
    [Trait("Category", "Long")]
    public async Task AppHost_starts_the_API_on_Sentinels()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Api_AppHost>(["--Redis:Mode=executable"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("api", bound.Token);
        using var http = app.CreateHttpClient("api");
        await Eventually.TrueAsync(async () => (await http.GetAsync("/health")).IsSuccessStatusCode, "the API is healthy", cancellationToken: bound.Token);

        await AssertSoldOutAsync(http);
    }

    private static async Task AssertSoldOutAsync(HttpClient http)
    {
        // Ten items are in stock, so two of the twelve simultaneous requests must fail.
        var taken = await Task.WhenAll(Enumerable.Range(0, 12).Select(_ => http.PostAsync("/items/chair/take", null)));

        Assert.Equal(10, taken.Count(t => t.StatusCode == HttpStatusCode.OK));
        Assert.Equal(2, taken.Count(t => t.StatusCode == HttpStatusCode.Conflict));
        var left = await Task.WhenAll(taken.Where(t => t.IsSuccessStatusCode)
            .Select(async t => (await t.Content.ReadFromJsonAsync<JsonElement>()).GetProperty("left").GetInt32()));
        Assert.Equal(Enumerable.Range(0, 10), left.Order());
        // The consumer group must have handled all events.
        await Eventually.HoldsAsync(async () =>
        {
            var group = (await http.GetFromJsonAsync<JsonElement>("/dead-letters")).EnumerateArray().Single();
            Assert.Equal("warehouse", group.GetProperty("group").GetString());
            Assert.Equal((0, 0, 0), (group.GetProperty("lag").GetInt32(), group.GetProperty("pending").GetInt32(), group.GetProperty("deadLetters").GetInt32()));
        }, "the events are handled");
    }
}
