using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>
/// Runs on every instance: notifies the relay of local commits, and samples the outbox for the metrics.
/// </summary>
/// <remarks>The relay cannot take the samples, because no relay runs while Redis is unavailable.</remarks>
internal sealed class OutboxMonitor<TContext>(Outbox<TContext> outbox, TimeProvider clock, ILogger<Outbox> logger)
    : BackgroundService
    where TContext : DbContext
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var announcing = Loop.KeepRunningAsync(TimeSpan.FromSeconds(1), clock, AnnounceAsync, Log, stoppingToken);
        var sampling = Loop.EveryAsync(TimeSpan.FromSeconds(15), clock, SampleAsync, Log, stoppingToken);
        await Task.WhenAll(announcing, sampling).ConfigureAwait(false);
        OutboxMetrics.Samples.TryRemove(outbox, out _);

        async Task AnnounceAsync()
        {
            await foreach (var _ in outbox.RemoteWakeUps.Reader.ReadAllAsync(stoppingToken).ConfigureAwait(false))
            {
                await outbox.Channels.BroadcastAsync(new OutboxWake(outbox.Name), stoppingToken).ConfigureAwait(false);
            }
        }

        async Task SampleAsync()
            => OutboxMetrics.Samples[outbox] = await new OutboxHealthCheck(outbox).ReadStatusAsync(stoppingToken).ConfigureAwait(false);

        // The relay polls anyway, and the health check reports a lasting failure.
        void Log(Exception e) => logger.LogDebug(e, "Cannot sample the outbox {Outbox}, or wake its relay.", outbox.Name);
    }
}

/// <summary>Reports the latest sample of each outbox.</summary>
internal static class OutboxMetrics
{
    static OutboxMetrics()
    {
        CoordinationDiagnostics.Meter.CreateObservableGauge(
            "redis.outbox.lag",
            () => Observe(status => status.Lag.TotalSeconds),
            "s",
            "Age of the oldest event in the outbox. Zero while it is empty.");
        CoordinationDiagnostics.Meter.CreateObservableGauge(
            "redis.outbox.failed",
            () => Observe(status => status.Failed),
            "{message}",
            "Events in the outbox that cannot be published.");
    }

    public static ConcurrentDictionary<Outbox, OutboxStatus> Samples { get; } = new();

    private static IEnumerable<Measurement<double>> Observe(Func<OutboxStatus, double> value)
        => Samples.Select(sample => new Measurement<double>(
            value(sample.Value), new KeyValuePair<string, object?>("redis.outbox.name", sample.Key.Name)));
}
