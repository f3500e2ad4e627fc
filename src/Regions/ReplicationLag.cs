using System.Diagnostics;

namespace AspireRedis.Regions;

/// <summary>
/// Measures the lag of a standby in time and in bytes. The lag in time is the time since the active region had the offset that the standby
/// has now. Not safe for concurrent use.
/// </summary>
internal sealed class ReplicationLag
{
    private const int MaxSamples = 10_000;

    private readonly Queue<(long At, long Offset)> _samples = new();
    private long _syncedAt;

    /// <summary>Gets the lag in time; null until the standby has caught up for the first time.</summary>
    public TimeSpan? Time => _syncedAt == 0 ? null : Stopwatch.GetElapsedTime(_syncedAt);

    public long Bytes { get; private set; }

    /// <summary>Records the offsets of both regions. The caller must read the active region's offset first.</summary>
    /// <param name="at">A <see cref="Stopwatch"/> timestamp from before the offsets were read.</param>
    /// <param name="active">The active region's offset.</param>
    /// <param name="standby">The standby's offset.</param>
    public void Record(long at, long active, long standby)
    {
        _samples.Enqueue((at, active));
        Bytes = Math.Max(0, active - standby);
        while (_samples.TryPeek(out var oldest) && oldest.Offset <= standby)
        {
            _syncedAt = oldest.At;
            _samples.Dequeue();
        }

        if (_samples.Count > MaxSamples)
        {
            _samples.Dequeue();
        }
    }

    /// <summary>Discards the recorded offsets, because a new primary's offsets are not comparable with them.</summary>
    public void Reset() => _samples.Clear();
}
