using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Dotnet;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost.Tests.Support;

/// <summary>
/// Starts the AppHost with its dashboard once for all tests in the collection. By default, Redis runs in local processes if it is
/// installed, and otherwise in containers.
/// </summary>
public sealed class StartedAppHost : ServerFixture
{
    private static readonly TimeSpan s_startBound = TimeSpan.FromMinutes(8);

    private readonly TemporaryDirectory _directory = new();
    private readonly string? _mode;
    private OtlpTee? _tee;

    public StartedAppHost()
    {
    }

    internal StartedAppHost(string mode) => _mode = mode;

    /// <summary>Gets the time limit for each condition, which is long enough for a busy machine.</summary>
    public static TimeSpan Bound { get; } = TimeSpan.FromMinutes(2);

    public DistributedApplication App { get; private set; } = null!;

    public string RunDirectory => _directory.Path;

    /// <inheritdoc cref="OtlpTee.Peaks"/>
    public ConcurrentDictionary<string, long> MetricPeaks => _tee!.Peaks;

    public HttpClient Orders { get; private set; } = null!;

    public HttpClient Inventory { get; private set; } = null!;

    /// <summary>Gets a client for the dashboard.</summary>
    public HttpClient Dashboard { get; private set; } = null!;

    /// <summary>
    /// Gets the log entries written before all services became healthy. The fixture reads them immediately, because later tests cause
    /// errors, and the dashboard drops old entries.
    /// </summary>
    public Task<IReadOnlyList<(string Service, string Category, int Severity, string Text)>> StartLogs { get; private set; } = null!;

    public override async Task StartAsync()
    {
        var mode = _mode ?? RedisMode.Available;
        using var bound = new CancellationTokenSource(s_startBound);
        _tee = await OtlpTee.StartAsync();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(
            [
                $"--Redis:Mode={mode}", $"--Run:Directory={RunDirectory}", "--ASPIRE_DASHBOARD_UNSECURED_ALLOW_ANONYMOUS=true",
                $"--ASPIRE_DASHBOARD_OTLP_HTTP_ENDPOINT_URL=http://localhost:{Topology.PortAllocator.Next()}",
            ],
            (options, _) => options.DisableDashboard = false, bound.Token);
        foreach (var service in builder.Resources.OfType<DotnetProjectResource>())
        {
            builder.CreateResourceBuilder(service)
                .WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", _tee.Url)
                .WithEnvironment("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")
                .WithEnvironment("OTEL_METRIC_EXPORT_INTERVAL", "1000");
        }

        App = await builder.BuildAsync(bound.Token);
        await App.StartAsync(bound.Token);
        await App.ResourceNotifications.WaitForResourceHealthyAsync("aspire-dashboard", WaitBehavior.StopOnResourceUnavailable,
            bound.Token);
        var dashboard = App.Services.GetRequiredService<DistributedApplicationModel>().Resources.OfType<IResourceWithEndpoints>()
            .Single(r => r.Name == "aspire-dashboard");
        _tee.ForwardTo(new Uri(dashboard.GetEndpoint("otlp-http").Url));
        Dashboard = new HttpClient { BaseAddress = new Uri(dashboard.GetEndpoint("http").Url) };
        foreach (var service in new[] { "redis", "inventory-api", "orders-api", "notifications-worker" })
        {
            await App.ResourceNotifications.WaitForResourceHealthyAsync(service, WaitBehavior.WaitOnResourceUnavailable, bound.Token);
        }
        StartLogs = LogsUntilAsync(DateTimeOffset.UtcNow);
        Orders = App.CreateHttpClient("orders-api", "http");
        Inventory = App.CreateHttpClient("inventory-api", "http");
        var key = App.Services.GetRequiredService<DistributedApplicationModel>().Resources.OfType<ParameterResource>()
            .Single(r => r.Name == "operator-key");
        Orders.DefaultRequestHeaders.Authorization = Inventory.DefaultRequestHeaders.Authorization =
            new AuthenticationHeaderValue("Bearer", await key.GetValueAsync(bound.Token));
    }

    public override async ValueTask DisposeAsync()
    {
        if (App is not null)
        {
            await App.StopAsync();
            await App.DisposeAsync();
        }
        foreach (var client in new[] { Orders, Inventory, Dashboard })
        {
            client?.Dispose();
        }
        if (_tee is not null)
        {
            await _tee.DisposeAsync();
        }
        _directory.Dispose();
    }

    private async Task<IReadOnlyList<(string Service, string Category, int Severity, string Text)>> LogsUntilAsync(DateTimeOffset end)
    {
        string[] services = ["inventory-api", "notifications-worker", "orders-api"];
        List<(string Service, string Category, int Severity, string Text)> entries = [];
        await Eventually.TrueAsync(
            async () =>
            {
                var answer = await Dashboard.GetFromJsonAsync<JsonElement>("/api/telemetry/logs?limit=10000");
                entries = [.. from resource in answer.GetProperty("data").GetProperty("resourceLogs").EnumerateArray()
                              from scope in resource.GetProperty("scopeLogs").EnumerateArray()
                              from entry in scope.GetProperty("logRecords").EnumerateArray()
                              let nanoseconds = long.Parse(entry.GetProperty("timeUnixNano").GetString()!, CultureInfo.InvariantCulture)
                              where nanoseconds / 1_000_000 <= end.ToUnixTimeMilliseconds()
                              select (ServiceOf(resource), scope.GetProperty("scope").GetProperty("name").GetString()!,
                                  entry.GetProperty("severityNumber").GetInt32(), entry.GetProperty("body").GetProperty("stringValue").GetString()!)];
                return services.All(name => entries.Any(
                    e => e.Service == name && e.Text.StartsWith("Application started", StringComparison.Ordinal)));
            },
            "the dashboard has received the logs from the start", Bound);
        return entries;
    }

    private static string ServiceOf(JsonElement resource)
        => resource.GetProperty("resource").GetProperty("attributes").EnumerateArray()
            .First(a => a.GetProperty("key").GetString() == "service.name").GetProperty("value").GetProperty("stringValue").GetString()!;

    /// <summary>Returns all spans that the dashboard has received.</summary>
    public async Task<IReadOnlyList<(string Service, string Name, string Trace, string Text)>> SpansAsync()
    {
        var answer = await Dashboard.GetFromJsonAsync<JsonElement>("/api/telemetry/spans?limit=10000");
        return [.. from resource in answer.GetProperty("data").GetProperty("resourceSpans").EnumerateArray()
                   from scope in resource.GetProperty("scopeSpans").EnumerateArray()
                   from span in scope.GetProperty("spans").EnumerateArray()
                   select (ServiceOf(resource), span.GetProperty("name").GetString()!, span.GetProperty("traceId").GetString()!, span.GetRawText())];
    }

    /// <summary>Returns the value of a span's attribute, or null if the span does not have this attribute.</summary>
    public static string? Tag(string span, string name) => JsonElement.Parse(span).GetProperty("attributes").EnumerateArray()
        .Where(a => a.GetProperty("key").GetString() == name)
        .Select(a => a.GetProperty("value").EnumerateObject().First().Value.ToString().ToLowerInvariant()).FirstOrDefault();

    public async Task<string> CommandAsync(string resource, string command)
    {
        using var bound = new CancellationTokenSource(Bound);
        var result = await App.ResourceCommands.ExecuteCommandAsync(resource, command, bound.Token);
        Assert.True(result.Success, $"{command} on {resource}: {result.Message}");
        return result.Data?.Value ?? result.Message ?? "";
    }

    /// <summary>Waits until a resource's state on the dashboard meets a condition, and returns this state.</summary>
    public async Task<CustomResourceSnapshot> ShownAsync(string resource, Func<CustomResourceSnapshot, bool> wanted)
    {
        using var bound = new CancellationTokenSource(Bound);
        return (await App.ResourceNotifications.WaitForResourceAsync(resource, e => wanted(e.Snapshot), bound.Token)).Snapshot;
    }

    /// <summary>
    /// Returns how many times the dashboard reports a server as a primary before it reports the server as a replica that is in sync.
    /// </summary>
    public static async Task<int> PrimariesUntilInSyncAsync(DistributedApplication app, string resource,
        CancellationToken cancellationToken)
    {
        var primaries = 0;
        await foreach (var change in app.ResourceNotifications.WatchAsync(cancellationToken))
        {
            if (change.Resource.Name == resource && change.Snapshot.ResourceType == "Redis primary")
            {
                primaries++;
            }
            if (change.Resource.Name == resource && change.Snapshot.ResourceType == "Redis replica"
                && Property(change.Snapshot, "redis.link") == "up")
            {
                break;
            }
        }
        return primaries;
    }

    /// <inheritdoc cref="PrimariesUntilInSyncAsync(DistributedApplication, string, CancellationToken)"/>
    public async Task<int> PrimariesUntilInSyncAsync(string resource)
    {
        using var bound = new CancellationTokenSource(Bound);
        return await PrimariesUntilInSyncAsync(App, resource, bound.Token);
    }

    /// <summary>Waits for five seconds in which no resource is published. Each watcher runs several times meanwhile.</summary>
    public static Task AtRestAsync(DistributedApplication app) => Eventually.HoldsAsync(
        async () =>
        {
            using var period = new CancellationTokenSource(TimeSpan.FromSeconds(5));
            Dictionary<string, CustomResourceSnapshot> first = [];
            try
            {
                // The watch begins with the current snapshot of each resource.
                await foreach (var change in app.ResourceNotifications.WatchAsync(period.Token))
                {
                    if (!first.TryAdd(change.ResourceId, change.Snapshot))
                    {
                        var properties = change.Snapshot.Properties.Except(first[change.ResourceId].Properties);
                        Assert.Fail($"{change.ResourceId} was published again: {string.Join(", ", properties)}");
                    }
                }
            }
            catch (OperationCanceledException) when (period.IsCancellationRequested)
            {
                Assert.NotEmpty(first);
            }
        },
        "no resource is published",
        Bound);

    public static string? Property(CustomResourceSnapshot snapshot, string name)
        => snapshot.Properties.FirstOrDefault(p => p.Name == name)?.Value?.ToString();

    /// <summary>Waits until the dashboard shows a primary with both of its replicas, and returns this state.</summary>
    public Task<CustomResourceSnapshot> ReplicatedAsync() => ShownAsync("redis", s => Property(s, "redis.replicas_in_sync") == "2 of 2");

    /// <summary>Waits until all nodes respond and are ready for a failover. A healthy deployment may still lack a node.</summary>
    public static Task CompleteAsync(RedisDeploymentResource redis) => Eventually.HoldsAsync(
        async () => Assert.Null(await redis.Probe.FindProblemAsync(CancellationToken.None)), $"{redis.Name} is complete", Bound);

    /// <summary>Sends an order. Like a real client, repeats it with the same key while the status is 500 or higher.</summary>
    public async Task<(HttpStatusCode Status, JsonElement Body)> OrderAsync(string userId, string sku)
    {
        var key = Guid.NewGuid().ToString("N");
        (HttpStatusCode Status, JsonElement Body) answer = default;
        await Eventually.TrueAsync(
            async () =>
            {
                using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = Order(userId, sku) };
                request.Headers.Add("Idempotency-Key", key);
                using var response = await Orders.SendAsync(request);
                answer = (response.StatusCode, await response.Content.ReadFromJsonAsync<JsonElement>());
                return response.StatusCode < HttpStatusCode.InternalServerError;
            },
            "the shop accepts or refuses the order", Bound);
        return answer;
    }

    /// <summary>Places an order, and returns its id.</summary>
    public async Task<string> PlaceAsync(string userId, string sku)
    {
        var (status, body) = await OrderAsync(userId, sku);
        Assert.True(status == HttpStatusCode.Created, $"{(int)status} {body}");
        return body.GetProperty("orderId").GetString()!;
    }

    public static JsonContent Order(string userId, string sku)
        => JsonContent.Create(new { userId, email = $"{userId}@example.org", lines = new[] { new { sku, quantity = 1 } } });

    public Task PutAsync(string sku, int stock) => Inventory.PutProductAsync(sku, stock);

    public async Task<int> StockAsync(string sku) => (await Inventory.GetFromJsonAsync<JsonElement>($"/products/{sku}"))
        .GetProperty("available").GetInt32();

    public Task ConfirmedAsync(string orderId) => Eventually.TrueAsync(
        async () => (await Orders.GetFromJsonAsync<JsonElement>($"/orders/{orderId}")).GetProperty("status").GetString() == "confirmed",
        $"order {orderId} is confirmed", Bound);

    public Task MailedAsync(string orderId) => Eventually.TrueAsync(
        () => IsMailed(orderId), $"the confirmation of {orderId} is in the pickup folder", Bound);

    public bool IsMailed(string orderId) => Directory.EnumerateFiles(Path.Combine(RunDirectory, "mail"), "*.eml")
        .Any(f => File.ReadAllText(f).Contains(orderId, StringComparison.Ordinal));
}

/// <summary>Starts the AppHost once for all test classes in the collection.</summary>
[CollectionDefinition(nameof(StartedAppHost))]
public sealed class StartedAppHostCollection : ICollectionFixture<StartedAppHost>;
