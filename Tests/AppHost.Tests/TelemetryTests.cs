using System.Globalization;
using System.Text.Json.Nodes;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests that the dashboard receives an order's traces, metrics and logs.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class TelemetryTests(StartedAppHost host)
{
    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Dashboard_shows_one_trace_from_request_to_email_and_the_order_log()
    {
        await host.PutAsync("telemetry-chair", 1);
        var order = await host.PlaceAsync("91", "telemetry-chair");
        await host.MailedAsync(order);

        await Eventually.HoldsAsync(
            async () =>
            {
                var spans = await host.SpansAsync();
                var traceId = Assert.Single(spans.Where(s => s.Text.Contains(order, StringComparison.Ordinal)).Select(s => s.Trace)
                    .Distinct(),
                    id => spans.Any(s => s.Trace == id && s.Name == "POST /orders"));
                var trace = spans.Where(s => s.Trace == traceId).ToArray();
                Assert.Equal(["inventory-api", "notifications-worker", "orders-api"], trace.Select(s => s.Service).Distinct().Order());
                Assert.Contains(trace, s => s.Name.StartsWith("process email_stream", StringComparison.Ordinal));
                Assert.Contains(trace, s => s.Text.Contains("inventory_lock:", StringComparison.Ordinal));
                Assert.Contains(trace, s => s.Name == "authorize payment");
                Assert.Contains(trace, s => s.Name == "transaction recipient");
                Assert.InRange(trace.Length, 1, 25);
            },
            "the dashboard has received the complete trace", StartedAppHost.Bound);
        await Eventually.HoldsAsync(
            async () => Assert.Contains(order, (await host.Dashboard.GetStringAsync("/api/telemetry/logs?limit=10000")),
            StringComparison.Ordinal),
            "the dashboard has received a log entry about the order", StartedAppHost.Bound);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Flash_sale_dashboard_command_produces_telemetry_about_lock_waiters()
    {
        host.MetricPeaks.Clear();
        Assert.Equal("3 of 50 buyers got one of the 3 sofas.", await host.CommandAsync("orders-api", "sale"));
        await UntilPeakAsync("redis.lock.waiters", 1);
        Assert.Contains("redis.lock.wait.duration", host.MetricPeaks.Keys);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Dashboard_commands_produce_telemetry_for_consumer_lag_and_failover()
    {
        await DisturbWorkerUntilAsync("stop-consumer", "redis.stream.lag");
        await DisturbWorkerUntilAsync("slow-consumer", "redis.stream.pending");

        var primary = StartedAppHost.Property(await host.ReplicatedAsync(), "redis.primary")!;
        var crashedAt = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        await host.CommandAsync("redis", "crash-primary");
        await host.MailedAsync(await host.PlaceAsync("92", "lamp"));
        await Eventually.TrueAsync(async () => (await host.SpansAsync()).Any(s => s.Name == "redis failover" && EndOf(s.Text) > crashedAt),
            "the dashboard has received the failover's span", StartedAppHost.Bound);
        await UntilPeakAsync("redis.failovers", 1);
        await host.CommandAsync(primary, "start");
        await host.ShownAsync(primary, s => s.ResourceType == "Redis replica" && StartedAppHost.Property(s, "redis.link") == "up");
        await host.ReplicatedAsync();

        static long EndOf(string span)
            => long.Parse(JsonNode.Parse(span)!["endTimeUnixNano"]!.ToString(), CultureInfo.InvariantCulture) / 1_000_000;
    }

    private Task UntilPeakAsync(string metric, long least) => Eventually.TrueAsync(
        () => host.MetricPeaks.GetValueOrDefault(metric) >= least, $"{metric} has reached {least}", StartedAppHost.Bound);

    private async Task DisturbWorkerUntilAsync(string command, string metric)
    {
        host.MetricPeaks.Clear();
        using var enough = new CancellationTokenSource();
        var running = host.App.ResourceCommands.ExecuteCommandAsync("notifications-worker", command, enough.Token);
        await UntilPeakAsync(metric, 8);
        await enough.CancelAsync();
        await running;
        // Later tests need a worker that has started again.
        await host.MailedAsync(await host.PlaceAsync("92", "lamp"));
    }
}
