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
        var findings = new HealthFindings(await ExamineAsync(cancellationToken).ConfigureAwait(false));
        return findings.Reported is [] ? HealthCheckResult.Healthy() : HealthCheckResult.Degraded(findings.Description, data: findings);
    }

    private async Task<IEnumerable<Finding>> ExamineAsync(CancellationToken cancellationToken)
    {
        if (outbox.LostEvents.Problem is { } loss)
        {
            return [About("loss", FindingSeverity.Failure, loss)];
        }

        var hiddenTables = await RowSecurity.ExamineAsync(outbox, cancellationToken).ConfigureAwait(false);
        if (hiddenTables.Any())
        {
            return hiddenTables;
        }

        var status = await ReadStatusAsync(cancellationToken).ConfigureAwait(false);
        if (status.Failed > 0)
        {
            var text = $"Events that cannot be published: {status.Failed}. See the column Error of the outbox '{outbox.Name}'.";
            return [About("failed", FindingSeverity.Warning, text)];
        }

        return status.Lag > outbox.Options.MaxLag
            ? [About("lag", FindingSeverity.Warning, $"The oldest event of the outbox '{outbox.Name}' has waited for {status.Lag}.")]
            : [];
    }

    private Finding About(string kind, FindingSeverity severity, string text)
        => new(severity, "Outbox", $"outbox-{kind}:{outbox.Name}", text);
}

/// <summary>The age of the oldest row, and the number of failed rows.</summary>
internal sealed record OutboxStatus(TimeSpan Lag, int Failed);
