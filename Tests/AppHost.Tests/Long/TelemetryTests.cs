using System.Globalization;
using System.Text.Json.Nodes;
using AspireRedis.Harness;
using Xunit;

namespace AspireRedis.AppHost.Tests.Long;

/// <summary>Tests that the dashboard receives an order's traces, metrics and logs.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class TelemetryTests(StartedAppHost host)
{
    [Fact]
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

    private Task UntilPeakAsync(string metric, long least) => Eventually.TrueAsync(
        () => host.MetricPeaks.GetValueOrDefault(metric) >= least, $"{metric} has reached {least}", StartedAppHost.Bound);
}
