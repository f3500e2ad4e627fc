using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using OpenTelemetry;
using OpenTelemetry.Trace;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Runs the three services with a real Redis server, and records the spans that they export.</summary>
public sealed class TracedShop : ServerFixture
{
    private readonly RedisFixture _redis = new();
    private readonly ConcurrentDictionary<ActivityTraceId, ConcurrentDictionary<ActivitySpanId, Activity>> _traces = [];
    private readonly ConcurrentQueue<Activity> _linking = [];
    private LocalShop _shop = null!;

    // This client does not add a trace context, because each test sends its own.
    public HttpClient Http { get; } = ShopKeys.NewClient(handler: new SocketsHttpHandler { ActivityHeadersPropagator = null });

    public string Orders => _shop.Orders[0].Url;

    public string Inventory => _shop.Inventory[0].Url;

    public ServiceInstance InventoryInstance => _shop.Inventory[0];

    public string Notifications => _shop.Notifications[0].Url;

    public override async Task StartAsync()
    {
        await _redis.StartAsync();
        // This processor runs last, so it receives the same spans as an exporter.
        _shop = new(_redis.ConnectionString, HostedService.Options(
            services => services.AddOpenTelemetry().WithTracing(tracing => tracing.AddProcessor(new Collector(_traces, _linking)))));
        // Records every span, as Aspire does by default.
        _shop.Settings["OTEL_TRACES_SAMPLER"] = "always_on";
        await _shop.StartAsync();
    }

    public override async ValueTask DisposeAsync()
    {
        await (_shop?.DisposeAsync() ?? default);
        await _redis.DisposeAsync();
        Http.Dispose();
    }

    /// <summary>Starts a trace and records its spans, separately from other traces in this process.</summary>
    internal (ActivityTraceId Id, ConcurrentDictionary<ActivitySpanId, Activity> Spans) NewTrace()
    {
        var id = ActivityTraceId.CreateRandom();
        return (id, _traces.GetOrAdd(id, _ => []));
    }

    /// <summary>Returns the names of the spans that have a link to a trace.</summary>
    internal IEnumerable<string> LinksTo(ActivityTraceId trace)
        => _linking.Where(span => span.Links.Any(link => link.Context.TraceId == trace)).Select(span => span.DisplayName);

    /// <summary>Records each span only once, although every host in this process exports it.</summary>
    private sealed class Collector(
        ConcurrentDictionary<ActivityTraceId, ConcurrentDictionary<ActivitySpanId, Activity>> traces, ConcurrentQueue<Activity> linking)
        : BaseProcessor<Activity>
    {
        public override void OnEnd(Activity data)
        {
            if (data.Recorded && data.Links.Any())
            {
                linking.Enqueue(data);
            }
            if (data.Recorded && traces.TryGetValue(data.TraceId, out var spans))
            {
                spans.TryAdd(data.SpanId, data);
            }
        }
    }
}

public sealed class TracingTests(TracedShop shop) : IClassFixture<TracedShop>
{
    [Fact]
    public async Task One_unbroken_trace_leads_from_the_request_to_the_email()
    {
        await shop.Http.PutProductAsync("traced", stock: 1, inventory: new Uri(shop.Inventory));
        var (trace, spans) = shop.NewTrace();
        var caller = ActivitySpanId.CreateRandom();

        using var request = new HttpRequestMessage(HttpMethod.Post,
            $"{shop.Orders}/orders") { Content = JsonContent.Create(OrderRequest.For("traced")) };
        request.Headers.Add("traceparent", $"00-{trace}-{caller}-01");
        request.Headers.Add("baggage", "visitor=forged");
        // Only an order that waits has a span for the lock.
        var held = await shop.InventoryInstance.Get<ILeaseProvider>()
            .AcquireAsync(shop.InventoryInstance.Get<ShopPartitions>().StockLockOf("traced"));
        var ordering = shop.Http.SendAsync(request);
        await Eventually.TrueAsync(
            async () => (await shop.InventoryInstance.Get<ILeaseInspector>().DescribeAsync(held.Resource)).Waiting > 0, "the order waits");
        await held.DisposeAsync();
        using var response = await ordering;
        Assert.True(response.StatusCode == HttpStatusCode.Created, await response.Content.ReadAsStringAsync());

        await Eventually.HoldsAsync(
            () =>
            {
                AssertPathToCaller("send mail", ActivityKind.Client,
                    "process email_stream", "send email_stream", "transaction order", "process events:order-placed",
                    "send events:order-placed", "transaction order, recipient", "POST /orders");
                AssertPathToCaller("lease acquire inventory_lock", ActivityKind.Client,
                    "transaction under inventory_lock", "PUT /reservations/{orderId}", "PUT", "POST /orders");
                // All other spans must also have a parent in this trace. A span is recorded when it ends, so a parent may be recorded after
                // its children.
                Assert.All(spans.Values, span => Assert.True(span.ParentSpanId == caller || spans.ContainsKey(span.ParentSpanId),
                    $"{span.DisplayName} has no parent"));
                return Task.CompletedTask;
            },
            "the spans connect the email to the caller");

        // A batch has a trace of its own, which links to the traces of its events.
        await Eventually.TrueAsync(() => shop.LinksTo(trace).Contains("process events:order-paid"), "the stock's batch links to the order");
        Assert.All(spans.Values, span => Assert.NotEqual(ActivityStatusCode.Error, span.Status));
        Assert.All(spans.Values, span => Assert.Empty(span.Baggage));
        // Personal data does not belong in telemetry.
        Assert.All(spans.Values, span => Assert.DoesNotContain(span.TagObjects,
            tag => $"{tag.Value}".Contains("anna@example.org", StringComparison.Ordinal)));
        Assert.All(spans.Values.Where(span => span.Kind == ActivityKind.Server), span => Assert.DoesNotContain(span.TagObjects,
            tag => tag.Key is "client.address" or "network.peer.address" or "network.peer.port"));

        void AssertPathToCaller(string from, ActivityKind kind, params string[] over)
        {
            Assert.Contains(string.Join(" < ", [.. over, $"{caller}"]),
                spans.Values.Where(span => span.DisplayName == from && span.Kind == kind).Select(span => PathOf(span.ParentSpanId)));
        }

        string PathOf(ActivitySpanId id)
            => spans.TryGetValue(id, out var span) ? $"{span.DisplayName} < {PathOf(span.ParentSpanId)}" : $"{id}";
    }

    [Theory]
    [InlineData("/health", HttpStatusCode.OK)]
    [InlineData("/alive", HttpStatusCode.OK)]
    public async Task Health_probe_is_not_traced(string path, HttpStatusCode expected)
    {
        foreach (var url in new[] { shop.Inventory, shop.Orders, shop.Notifications })
        {
            Assert.Empty(await TraceOfAsync(new HttpRequestMessage(HttpMethod.Get, url + path), expected));
        }
    }

    [Theory]
    [InlineData("/")]
    [InlineData("/page.js")]
    [InlineData("/icon.svg")]
    public async Task Static_file_request_is_not_traced(string path)
        => Assert.Empty(await TraceOfAsync(new HttpRequestMessage(HttpMethod.Get, shop.Orders + path), HttpStatusCode.OK));

    [Fact]
    public async Task Unknown_or_sold_out_product_marks_no_span_as_an_error()
    {
        var product = await TraceOfAsync(new HttpRequestMessage(HttpMethod.Get, $"{shop.Inventory}/products/none.js"),
            HttpStatusCode.NotFound);
        await shop.Http.PutProductAsync("sold-out", stock: 0, inventory: new Uri(shop.Inventory));
        var order = await TraceOfAsync(
            new HttpRequestMessage(HttpMethod.Post, $"{shop.Orders}/orders") { Content = JsonContent.Create(OrderRequest.For("sold-out")) },
            HttpStatusCode.Conflict);

        // A server's span ends after its response.
        await Eventually.TrueAsync(
            () => product.Any(s => s.Kind == ActivityKind.Server) && order.Count(s => s.Kind == ActivityKind.Server) == 2,
            "the spans of all services have ended");
        Assert.Contains(order, s => s.DisplayName == "PUT" && s.Kind == ActivityKind.Client);
        Assert.All(product.Concat(order), span =>
        {
            Assert.Equal(ActivityStatusCode.Unset, span.Status);
            Assert.Null(span.GetTagItem("error.type"));
        });
    }

    /// <summary>Returns a request's spans. Waits for the span of a later request to the same service, so that they have ended.</summary>
    private async Task<IEnumerable<Activity>> TraceOfAsync(HttpRequestMessage request, HttpStatusCode expected)
    {
        var (trace, spans) = shop.NewTrace();
        request.Headers.Add("traceparent", $"00-{trace}-{ActivitySpanId.CreateRandom()}-01");
        using (request)
        {
            using var response = await shop.Http.SendAsync(request);
            Assert.Equal(expected, response.StatusCode);
        }
        var (last, lastSpans) = shop.NewTrace();
        using var behind = new HttpRequestMessage(HttpMethod.Get, new Uri(request.RequestUri!, "/no/such/page"));
        behind.Headers.Add("traceparent", $"00-{last}-{ActivitySpanId.CreateRandom()}-01");
        using var answer = await shop.Http.SendAsync(behind);
        await Eventually.TrueAsync(() => lastSpans.Values.Any(s => s.Kind == ActivityKind.Server), "the last span is recorded");
        return spans.Select(span => span.Value);
    }
}
