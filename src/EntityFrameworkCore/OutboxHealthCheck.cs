using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Reports events that have failed, are late or hidden, or were lost because the application did not save them.</summary>
internal sealed class OutboxHealthCheck(Outbox outbox) : IHealthCheck
{
    /// <summary>
    /// Examines the rows of all outboxes, so that rows left behind by a renamed outbox are reported too.
    /// </summary>
    public Task<OutboxStatus> ReadStatusAsync(CancellationToken cancellationToken) => outbox.UseAsync(async (database, token) =>
    {
        var rows = database.AllRows<OutboxEvent>();
        var failed = await rows.CountAsync(row => row.RetryAt != null, token).ConfigureAwait(false);
        var oldest = await rows.OrderBy(row => row.Id).Select(row => (long?)row.EnqueuedAt)
            .FirstOrDefaultAsync(token).ConfigureAwait(false);
        var lag = outbox.Now - oldest ?? 0;
        return new OutboxStatus(TimeSpan.FromMilliseconds(Math.Max(0, lag)), failed);
    }, cancellationToken);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (outbox.LostEvents.Problem is { } loss)
        {
            return HealthCheckResult.Degraded(loss);
        }

        var hiddenTables = await RowSecurity.FindProblemsAsync(outbox, cancellationToken).ConfigureAwait(false);
        if (hiddenTables.Any())
        {
            return HealthCheckResult.Degraded(string.Join(' ', hiddenTables));
        }

        var status = await ReadStatusAsync(cancellationToken).ConfigureAwait(false);
        if (status.Failed > 0)
        {
            return HealthCheckResult.Degraded(
                $"Events that cannot be published: {status.Failed}. See the column Error of the outbox '{outbox.Name}'.");
        }

        return status.Lag > outbox.Options.MaxLag
            ? HealthCheckResult.Degraded($"The oldest event of the outbox '{outbox.Name}' has waited for {status.Lag}.")
            : HealthCheckResult.Healthy();
    }
}

/// <summary>The age of the oldest row, and the number of failed rows.</summary>
internal sealed record OutboxStatus(TimeSpan Lag, int Failed);
