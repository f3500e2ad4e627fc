using System.Collections.Concurrent;
using System.Net;
using System.Text;
using AspireRedis.Chaos.Soak;
using AspireRedis.Harness;
using AspireRedis.Hosting;

namespace AspireRedis.Chaos.Tests;

/// <summary>Sends anonymous requests whose texts are all different, and measures what the services keep of them.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class StrangerTests(ITestOutputHelper output)
{
    private const int WarmUpRequests = 1_000;
    private const int Requests = 20_000;
    private const double MaxGrowthInMiB = 10_000_000 / 1024.0 / 1024.0;
    private const string Marker = "stranger";

    // Each * is replaced by a new text. Each # is replaced by a new id.
    // The number of targets is prime, so that each target is sent with each set of headers.
    private static readonly string[] s_targets =
    [
        "GET /*", "GET /*.js", "* /orders", "GET /openapi/*.json", "GET /openapi/v1.json?documentName=*", "GET /scalar/*",
        "GET /health?*=1", "GET /alive?*=1", "GET /metrics?*=1", "GET /system?*=1", "GET /products?cursor=*", "GET /products/*",
        "GET /products/#", "GET /products/#/sales", "POST /sales/rebuild?*=1", "PUT /reservations/#", "GET /orders?userId=*", "GET /orders/*",
        "GET /orders/#/stream", "POST /orders", "POST /orders?*=1&#=1&#=2", "GET /operations/*.js", "GET /operations/api/sagas?name=*",
    ];

    private static readonly string[][] s_headers =
    [
        ["User-Agent", "Referer", "Cookie"],
        ["Authorization", "Accept", "Accept-Language"],
        ["X-Forwarded-Proto", "X-Forwarded-Host", "Origin"],
        ["traceparent", "tracestate", "baggage"],
        ["Last-Event-ID", "If-None-Match", "Durability"],
    ];

    [Fact]
    public async Task Anonymous_requests_leave_nothing_in_the_heap_the_metrics_or_the_log()
    {
        await using var redis = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.ForShop());
        await using var shop = new LocalShop(redis.ConnectionString);
        shop.Settings["DOTNET_ENVIRONMENT"] = "Production";
        shop.Settings["ASPNETCORE_ENVIRONMENT"] = "Production";
        shop.Settings["ASPNETCORE_FORWARDEDHEADERS_ENABLED"] = "true";
        shop.Settings["Metrics__Endpoint"] = "true";
        await shop.StartAsync();

        foreach (var service in shop.Services)
        {
            await SendAsync(service, 0, WarmUpRequests);
            var heapBefore = await LiveHeap.MeasureAsync(service.ProcessId!.Value, default);
            var logBefore = LogLengthOf(service);

            var statuses = await SendAsync(service, WarmUpRequests, Requests);

            var heapAfter = await LiveHeap.MeasureAsync(service.ProcessId.Value, default);
            var logGrowth = LogLengthOf(service) - logBefore;
            output.WriteLine($"{service.Project}: heap {heapBefore:0.0} to {heapAfter:0.0} MiB, log +{logGrowth} bytes, {statuses}");
            Assert.InRange(heapAfter - heapBefore, double.MinValue, MaxGrowthInMiB);
            Assert.InRange(logGrowth, 0, 100_000);
            Assert.DoesNotContain(Marker, await service.Http.GetStringAsync("/metrics"), StringComparison.OrdinalIgnoreCase);
        }
    }

    private static long LogLengthOf(ServiceInstance service) => new FileInfo(((ServiceProcess)service.Running).LogFile).Length;

    /// <summary>Sends the requests with the given numbers, and returns how often each status has occurred.</summary>
    private static async Task<string> SendAsync(ServiceInstance service, int from, int to)
    {
        using var http = new HttpClient { BaseAddress = service.Address };
        ConcurrentBag<int> statuses = [];
        await Parallel.ForAsync(from, to, new ParallelOptions { MaxDegreeOfParallelism = 8 }, async (number, token) =>
        {
            using var request = CreateRequest(number);
            using var response = await http.SendAsync(request, token);
            statuses.Add((int)response.StatusCode);
        });

        Assert.DoesNotContain(statuses, status => status >= 500);
        return string.Join(", ", statuses.Order().CountBy(status => status).Select(count => $"{count.Value} x {count.Key}"));
    }

    private static HttpRequestMessage CreateRequest(int number)
    {
        var id = Guid.NewGuid().ToString("N");
        var text = $"{Marker}{id}".PadRight(7_500, 'x');
        var target = s_targets[number % s_targets.Length].Replace("*", text).Replace("#", id).Split(' ');
        var request = new HttpRequestMessage(new HttpMethod(target[0]), target[1]);
        foreach (var header in s_headers[number % s_headers.Length])
        {
            request.Headers.TryAddWithoutValidation(header, header == "Authorization" ? $"Bearer {text}" : text);
        }

        request.Headers.Add($"X-{id}", id);
        request.Headers.Add("Idempotency-Key", id);
        request.Headers.Add("X-Forwarded-For", $"{new IPAddress(number + 1L)}");
        if (request.Method == HttpMethod.Post)
        {
            var order = $$"""{"userId":"{{id}}","email":"{{id}}@example.org","lines":[{"sku":"{{id}}","quantity":1}]}""";
            request.Content = new StringContent(order, Encoding.UTF8, "application/json");
        }

        return request;
    }
}
