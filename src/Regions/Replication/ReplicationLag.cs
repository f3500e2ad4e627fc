using System.Diagnostics;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>
/// Measures the lag of a standby in time and in bytes. The lag in time is the time since the active region had the offset that the standby
/// has now. Not safe for concurrent use.
/// </summary>
internal sealed class ReplicationLag(string region)
{
    private const int MaxSamples = 10_000;

    private readonly Queue<(long At, long Offset)> _samples = new();
    private long _syncedAt;
    private string? _replicationId;

    /// <summary>Gets the lag in time; null until the standby has caught up for the first time.</summary>
    public TimeSpan? Time => _syncedAt == 0 ? null : Stopwatch.GetElapsedTime(_syncedAt);

    /// <summary>Gets or sets the lag in bytes; null if the region is not a standby.</summary>
    public long? Bytes { get; set; }

    /// <summary>Measures the lag, and records its metrics. The caller must read the state of the primary first.</summary>
    public void Record(long measuredAt, ServerState? primary, ServerState head)
    {
        Bytes ??= 0;
        if (head.Info.Id == primary?.Info.Id)
        {
            AddSample(measuredAt, primary.Info, head.Info.Offset);
        }

        if (Time is { } lag)
        {
            RegionMetrics.Lag.Record(lag.TotalSeconds, RegionMetrics.Of(region));
        }
    }

    private void AddSample(long measuredAt, ReplicationInfo primary, long standbyOffset)
    {
        if (_replicationId != primary.Id)
        {
            // The offsets of a new primary are not comparable with earlier ones.
            _samples.Clear();
            _replicationId = primary.Id;
        }

        Bytes = Math.Max(0, primary.Offset - standbyOffset);
        _samples.Enqueue((measuredAt, primary.Offset));
        while (_samples.TryPeek(out var oldest) && oldest.Offset <= standbyOffset)
        {
            _syncedAt = _samples.Dequeue().At;
        }

        if (_samples.Count > MaxSamples)
        {
            _samples.Dequeue();
        }
    }
}
