using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The span and the metrics of one transaction.</summary>
internal sealed class TransactionTelemetry(string[] namedLocks, CommitKind kind)
{
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.transaction.duration", "Duration of transactions, including their waits, by outcome.");

    private static readonly Counter<long> s_conflicts = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.transaction.conflicts", "{run}", "Runs of a transaction's function that had to be repeated.");

    private readonly long _start = Stopwatch.GetTimestamp();

    // Without a parent, each transaction of a background loop would start its own trace.
    private readonly Activity? _span = CommandSpan.IsWanted
        ? CoordinationDiagnostics.ActivitySource.StartSafely("transaction")
        : null;

    public void End(Commit? lastCommit, Exception? failure)
    {
        var outcome = new KeyValuePair<string, object?>("redis.transaction.outcome", failure is null ? "committed" : "failed");
        s_duration.RecordSafely(Stopwatch.GetElapsedTime(_start).TotalSeconds, [outcome]);
        if (failure is not (null or OperationCanceledException))
        {
            _span.Fail(failure);
        }

        if (namedLocks.Length > 0)
        {
            _span?.SetTag("redis.transaction.locks", string.Join(' ', namedLocks));
        }

        if (lastCommit is not null)
        {
            s_conflicts.AddSafely(lastCommit.EarlierRuns, []);
            _span?.SetTag("redis.transaction.runs", lastCommit.EarlierRuns + 1);
            _span?.DisplayName = $"transaction {SubjectOf(lastCommit)}".TrimEnd();
        }

        _span.StopSafely();
    }

    /// <summary>Names a transaction after its lock, or else its record types, or else the streams of its events.</summary>
    private string SubjectOf(Commit commit)
    {
        if (namedLocks.Length > 0)
        {
            return $"under {LeaseKeys.Family(namedLocks[0]) ?? "a lock"}";
        }

        var names = commit.Records.Count > 0
            ? commit.Records.Select(RecordType.NameIn)
            : commit.Layouts.Select(layout => layout.Name);
        var subject = string.Join(", ", names.Distinct().Order(StringComparer.Ordinal));
        return subject.Length == 0 && kind is CommitKind.Final or CommitKind.System ? "marks" : subject;
    }
}
