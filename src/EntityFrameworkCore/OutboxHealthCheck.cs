using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Reports events that have failed, are late, or are in a table that the relay does not read.</summary>
internal sealed class OutboxHealthCheck(Outbox outbox) : IHealthCheck
{
    /// <summary>
    /// Examines the rows of all outboxes, so that rows left behind by a renamed outbox are reported too.
    /// </summary>
    public Task<OutboxStatus> ReadStatusAsync(CancellationToken cancellationToken) => outbox.UseAsync(async (database, token) =>
    {
        // SQLite reports the full path of its file only while the connection is open.
        await database.Database.OpenConnectionAsync(token).ConfigureAwait(false);
        var relayedTable = Outbox.TableOf(database);
        await database.Database.CloseConnectionAsync().ConfigureAwait(false);

        var rows = database.AllRows<OutboxEvent>();
        var failed = await rows.CountAsync(row => row.RetryAt != null, token).ConfigureAwait(false);
        var oldest = await rows.OrderBy(row => row.Id).Select(row => (long?)row.EnqueuedAt)
            .FirstOrDefaultAsync(token).ConfigureAwait(false);
        var lag = outbox.Now - oldest ?? 0;
        var unreadTable = outbox.WrittenTables.Keys.FirstOrDefault(table => table != relayedTable);
        return new OutboxStatus(TimeSpan.FromMilliseconds(Math.Max(0, lag)), failed, unreadTable);
    }, cancellationToken);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var status = await ReadStatusAsync(cancellationToken).ConfigureAwait(false);
        if (status.UnreadTable is not null)
        {
            return HealthCheckResult.Degraded(
                $"Events were saved in {status.UnreadTable}, which the relay of the outbox '{outbox.Name}' does not read. "
                + "A database or schema for each tenant is not supported.");
        }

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

/// <summary>The age of the oldest row, the number of failed rows, and a table with events that the relay does not read.</summary>
internal sealed record OutboxStatus(TimeSpan Lag, int Failed, string? UnreadTable);
