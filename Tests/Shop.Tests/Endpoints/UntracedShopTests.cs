using System.Diagnostics;
using System.Net;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Tests the shop without a collector. Its services are processes, because another test's listener would create spans.</summary>
public sealed class UntracedShopTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Without_a_collector_handlers_have_no_spans_but_requests_keep_their_trace_id()
    {
        await using var shop = new LocalShop(redis.ConnectionString);
        await shop.StartAsync();
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        await shop.Inventory[0].Http.PutProductAsync("chair", stock: 1);
        var trace = ActivityTraceId.CreateRandom().ToString();

        using var placed = await OrderAsync();
        using var soldOut = await OrderAsync();
        await Eventually.TrueAsync(() => Directory.GetFiles(shop.MailDirectory, "*.eml").Length == 1, "the email is sent");

        Assert.Equal(HttpStatusCode.Created, placed.StatusCode);
        var problem = await soldOut.AssertProblemAsync(HttpStatusCode.Conflict);
        Assert.Equal(trace, problem.GetProperty("traceId").GetString());
        Assert.StartsWith($"00-{trace}-", await TraceParentAsync(ShopSystem.OrderEvents), StringComparison.Ordinal);
        // A handler publishes this event. If the handler had a span, the event would name it.
        Assert.Null(await TraceParentAsync(ShopSystem.Mails));

        async Task<HttpResponseMessage> OrderAsync()
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(OrderRequest.For("chair")) };
            request.Headers.Add("traceparent", $"00-{trace}-{ActivitySpanId.CreateRandom()}-01");
            return await shop.Orders[0].Http.SendAsync(request);
        }

        async Task<string?> TraceParentAsync(string stream)
        {
            var entries = await connection.GetDatabase().StreamRangeAsync($"{stream}:{{orders:0}}");
            return Assert.Single(entries)["traceparent"];
        }
    }
}
