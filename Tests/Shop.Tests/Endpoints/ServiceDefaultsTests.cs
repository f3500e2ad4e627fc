using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Http.Headers;
using System.Net.ServerSentEvents;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Regions;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using OpenTelemetry.Metrics;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Tests the defaults that apply to every endpoint, using a host with test endpoints.</summary>
public sealed class ServiceDefaultsTests : IAsyncLifetime
{
    private static readonly string s_nextOperatorKey = new('o', 40);
    private static readonly string s_nextServiceKey = new('s', 40);
    private static readonly string s_metricsKey = new('m', 40);

    private readonly WebApplication _app = Build(app =>
    {
        app.MapGet("/no-policy", () => "secret");
        app.MapGet("/services", () => "").RequireAuthorization(Policies.Services);
        app.MapGet("/live", (HttpContext context, LiveStreams streams) => streams.Answer(context.Response, SilentAsync)).AllowAnonymous()
            .DisableRequestTimeout();
    });

    public async ValueTask InitializeAsync() => await _app.StartAsync();

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    [Fact]
    public async Task Library_and_multiplexer_connect_with_the_options_of_the_Aspire_client()
    {
        await using var servers = await OwnServers.StartAsync();
        var builder = TestHost.CreateWebBuilder(servers.ConnectionString, Environments.Development);
        builder.Configuration["Aspire:StackExchange:Redis:ConfigurationOptions:ClientName"] = "from-aspire";
        builder.AddServiceDefaults();
        builder.AddWebDefaults();
        builder.AddRedisCoordination();
        await using var app = builder.Build();
        var deployment = app.Services.GetRequiredService<Coordination.RedisDeployment>();

        await deployment.RunAsync("greeting", database => database.StringSetAsync("greeting", "hello"), repeatable: true);

        Assert.Equal("from-aspire", deployment.Connection.ClientName);
        Assert.Equal("hello", await app.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase().StringGetAsync("greeting"));
    }

    [Fact]
    public async Task Failed_read_of_personal_data_is_audited()
    {
        var log = new LogLines();
        await using var app = Build(
            routes => routes.MapGet("/customers", string () => throw new HttpRequestException()).HasPersonalData(),
            services => services.AddLogging(logging => logging.AddProvider(log)));
        await app.StartAsync();
        using var client = app.GetTestClient();
        client.DefaultRequestHeaders.Authorization = new("Bearer", ShopKeys.Operator);

        using var response = await client.GetAsync("/customers");

        await Eventually.TrueAsync(() => log.Lines.Any(line => line.Category == "AspireRedis.Audit"), "the read is logged");
    }

    [Fact]
    public async Task Endpoint_without_a_policy_is_for_operators_only()
    {
        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/no-policy", null));
        Assert.Equal(HttpStatusCode.Forbidden, await GetAsync("/no-policy", ShopKeys.Service));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/no-policy", ShopKeys.Operator));
    }

    [Fact]
    public async Task Hash_of_the_operator_key_is_not_accepted_as_a_key()
        => Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/no-policy", ShopKeys.HashOf(ShopKeys.Operator)));

    [Fact]
    public async Task Metrics_key_can_read_the_metrics_but_no_data()
    {
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/metrics", s_metricsKey));
        Assert.Equal(HttpStatusCode.Forbidden, await GetAsync("/no-policy", s_metricsKey));
        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/metrics", null));
    }

    [Fact]
    public async Task Prometheus_3_gets_the_names_with_underscores_that_the_alerts_use()
    {
        using var meter = new Meter("Probe");
        await using var app = Build(_ => { }, services => services.ConfigureOpenTelemetryMeterProvider(all => all.AddMeter(meter.Name)));
        await app.StartAsync();
        meter.CreateCounter<long>("redis.probe.lost").Add(1, new KeyValuePair<string, object?>("server.address", "a"));
        using var client = app.GetTestClient();
        client.DefaultRequestHeaders.Authorization = new("Bearer", s_metricsKey);
        client.DefaultRequestHeaders.Accept.ParseAdd("application/openmetrics-text;version=1.0.0;escaping=allow-utf-8");

        var metrics = await client.GetStringAsync("/metrics");

        Assert.Matches(@"\nredis_probe_lost_total\{.*server_address=", metrics);
    }

    [Fact]
    public async Task Metrics_key_can_read_the_details_of_the_health()
    {
        using var client = _app.GetTestClient();
        Assert.Matches("\"checks\":null", await client.GetStringAsync("/health"));

        client.DefaultRequestHeaders.Authorization = new("Bearer", s_metricsKey);

        Assert.Matches("\"checks\":{", await client.GetStringAsync("/health"));
    }

    [Fact]
    public async Task Lasting_finding_is_logged_once_and_not_at_each_probe()
    {
        var log = new LogLines();
        await using var app = Build(_ => { }, services => services
            .AddLogging(logging => logging.AddProvider(log).SetMinimumLevel(LogLevel.Warning))
            .Configure<HealthCheckPublisherOptions>(options => options.Delay = TimeSpan.Zero)
            .Configure<HealthCheckPublisherOptions>(options => options.Period = TimeSpan.FromSeconds(1))
            .AddHealthChecks().AddCheck("slow", () => HealthCheckResult.Degraded()));
        await app.StartAsync();
        using var client = app.GetTestClient();
        var findings = log.Lines.Where(line => line.Text.Contains("slow", StringComparison.Ordinal));
        await Eventually.TrueAsync(() => findings.Any(), "the finding is logged");

        await client.GetStringAsync("/health");
        await client.GetStringAsync("/health");

        Assert.Single(findings);
    }

    [Theory]
    [InlineData("/closed", "refusals of anonymous callers")]
    [InlineData("/outage", "responses with status 503")]
    [InlineData("/bug", "responses with status 500")]
    public async Task Stranger_causes_ten_log_entries_a_minute_and_a_count_of_the_rest(string path, string subject)
    {
        var clock = new FakeTimeProvider();
        var log = new LogLines();
        await using var app = Build(
            routes =>
            {
                routes.MapGet("/closed", () => "");
                routes.MapGet("/outage", _ => throw new HttpRequestException()).AllowAnonymous();
                routes.MapGet("/bug", _ => throw new FormatException()).AllowAnonymous();
            },
            services => services
                .AddSingleton<TimeProvider>(clock)
                .AddLogging(logging => logging.AddProvider(log).AddFilter("Microsoft.AspNetCore", LogLevel.Warning)));
        await app.StartAsync();
        using var client = app.GetTestClient();

        for (var minute = 0; minute < 2; minute++)
        {
            log.Lines.Clear();
            for (var i = 0; i < 50; i++)
            {
                using var response = await client.GetAsync(path);
            }
            Assert.Equal(10, log.Lines.Count);

            clock.Advance(TimeSpan.FromMinutes(1));
            await Eventually.TrueAsync(() => log.Lines.Count == 11, "the minute has ended");
            Assert.Equal($"Omitted 40 more {subject} in the last minute.", log.Lines.Last().Text);
        }
    }

    [Fact]
    public async Task Old_and_new_API_keys_are_both_accepted_during_key_rotation()
    {
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/no-policy", ShopKeys.Operator));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/no-policy", s_nextOperatorKey));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/services", ShopKeys.Service));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/services", s_nextServiceKey));
        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/services", new string('x', 40)));
    }

    [Fact]
    public async Task API_key_is_accepted_only_as_a_bearer_token()
    {
        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("/no-policy", ShopKeys.Operator, "Foo"));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/no-policy", ShopKeys.Operator, "bearer"));
    }

    [Fact]
    public async Task Service_that_is_stopped_while_it_starts_ends_without_an_error()
    {
        var starting = new TaskCompletionSource();
        await using var app = Build(_ => { }, services => services.AddHostedService(_ => new SlowStart(starting)));
        var running = Task.Run(app.RunService);
        await starting.Task.WaitAsync(Eventually.DefaultBound);

        app.Lifetime.StopApplication();

        await running.WaitAsync(Eventually.DefaultBound);
    }

    [Fact]
    public async Task Request_that_exceeds_its_timeout_gets_504()
    {
        await using var app = Build(
            routes => routes.MapGet("/endless", (CancellationToken token) => Task.Delay(Timeout.Infinite, token)).AllowAnonymous(),
            requestTimeout: "00:00:01");
        await app.StartAsync();
        using var client = app.GetTestClient();

        using var response = await client.GetAsync("/endless").WaitAsync(Eventually.DefaultBound);

        Assert.Equal(HttpStatusCode.GatewayTimeout, response.StatusCode);
        Assert.Contains("Try again.", await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Live_stream_gets_heartbeats_and_a_stream_over_the_limit_gets_503()
    {
        using var client = _app.GetTestClient();
        using (var first = await client.GetAsync("/live", HttpCompletionOption.ResponseHeadersRead))
        {
            using var reader = new StreamReader(await first.Content.ReadAsStreamAsync());
            for (var heartbeats = 0; heartbeats < 3;)
            {
                heartbeats += await reader.ReadLineAsync().WaitAsync(Eventually.DefaultBound) == "event: heartbeat" ? 1 : 0;
            }

            using var second = await client.GetAsync("/live", HttpCompletionOption.ResponseHeadersRead);
            Assert.Equal(HttpStatusCode.ServiceUnavailable, second.StatusCode);
        }
        await Eventually.HoldsAsync(async () =>
        {
            using var next = await client.GetAsync("/live", HttpCompletionOption.ResponseHeadersRead);
            Assert.Equal(HttpStatusCode.OK, next.StatusCode);
        }, "the first stream no longer counts");
    }

    [Fact]
    public async Task Stopping_service_reports_503_and_still_answers_requests()
    {
        using var ending = new CancellationTokenSource();
        var stopping = _app.StopAsync(ending.Token);

        await Eventually.TrueAsync(async () => await GetAsync("/health", null) == HttpStatusCode.ServiceUnavailable, "the service reports 503");
        Assert.False(stopping.IsCompleted);
        Assert.Equal(HttpStatusCode.OK, await GetAsync("/no-policy", ShopKeys.Operator));

        // Ends the drain period, so that the test does not have to wait for it.
        await ending.CancelAsync();
        await Record.ExceptionAsync(() => stopping);
    }

    private async Task<HttpStatusCode> GetAsync(string path, string? key, string scheme = "Bearer")
    {
        using var client = _app.GetTestClient();
        client.DefaultRequestHeaders.Authorization = key is null ? null : new AuthenticationHeaderValue(scheme, key);
        using var response = await client.GetAsync(path).WaitAsync(Eventually.DefaultBound);
        return response.StatusCode;
    }

    private static async IAsyncEnumerable<SseItem<string>> SilentAsync(
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await Task.Delay(Timeout.Infinite, cancellationToken);
        yield break;
    }

    private sealed class SlowStart(TaskCompletionSource starting) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken)
        {
            starting.SetResult();
            return Task.Delay(Timeout.Infinite, cancellationToken);
        }

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    /// <summary>Builds an in-memory host with the defaults that all services share.</summary>
    internal static WebApplication Build(
        Action<WebApplication> map,
        Action<IServiceCollection>? configure = null,
        string requestTimeout = "00:01:00")
    {
        var builder = TestHost.CreateWebBuilder(environment: Environments.Development);
        foreach (var (name, value) in new Dictionary<string, string>
        {
            ["Authentication:OperatorKeyHashes"] = $"{ShopKeys.HashOf(ShopKeys.Operator)} {ShopKeys.HashOf(s_nextOperatorKey)}",
            ["Authentication:MetricsKeyHashes"] = ShopKeys.HashOf(s_metricsKey), ["Metrics:Endpoint"] = "true",
            ["Authentication:ServiceKey"] = ShopKeys.Service, ["Authentication:SecondServiceKey"] = s_nextServiceKey,
            ["Requests:Timeout"] = requestTimeout, ["Live:MaxStreams"] = "1", ["Live:Heartbeat"] = "00:00:00.1",
            ["Drain:For"] = "00:05:00",
        })
        {
            builder.Configuration[name] = value;
        }
        builder.WebHost.UseTestServer();
        builder.AddServiceDefaults();
        builder.AddWebDefaults();
        builder.Services.AddLiveStreams();
        configure?.Invoke(builder.Services);
        var app = builder.Build();
        app.UseWebDefaults();
        app.MapDefaultEndpoints(Policies.Monitors);
        map(app);
        return app;
    }
}

/// <summary>Tests a service's responses while its region is the standby.</summary>
public sealed class StandbyAnswerTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Standby_serves_reads_and_rejects_writes_with_a_503_naming_the_active_region()
    {
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        // The active region's agent writes this key, and replication copies it to the standby.
        await connection.GetDatabase().StringSetAsync("redis:region:last", "us 7 1764406805000");
        await using var region = new RegionMonitor(new RegionOptions
        {
            Name = "eu",
            Regions =
            {
                new RegionDefinition
                {
                    Name = "eu", ConnectionString = $"{redis.ConnectionString},serviceName=none",
                    Servers = redis.Redis.Topology.Primary.Address.ToString(),
                },
            },
        });
        // On a busy machine, the server may not answer the first request in time.
        await Eventually.TrueAsync(async () => (await region.RefreshAsync()).ActiveRegion == "us", "the monitor knows the active region");
        await using var app = ServiceDefaultsTests.Build(a =>
        {
            a.MapPost("/orders", () => "changed").AllowAnonymous();
            a.MapGet("/orders", () => "read").AllowAnonymous();
        }, services => services.AddSingleton(region));
        await app.StartAsync();
        using var client = app.GetTestClient();

        using var refused = await client.PostAsync("/orders", null);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, refused.StatusCode);
        var problem = await refused.Content.ReadFromJsonAsync<JsonElement>();
        Assert.Equal(("us", 7), (problem.GetProperty("activeRegion").GetString(), problem.GetProperty("epoch").GetInt32()));
        Assert.Equal("read", await client.GetStringAsync("/orders"));
    }
}
