namespace AspireRedis.Coordination.Common;

/// <summary>Keeps the highest value for a period, so that a short peak stays visible. Not safe for concurrent use.</summary>
internal sealed class RecentPeak(TimeSpan period, TimeProvider? clock = null)
{
    private readonly TimeProvider _clock = clock ?? TimeProvider.System;

    // The first sample is the peak. Each later sample is newer and lower, and takes over when those before it expire.
    private readonly LinkedList<(long Count, string? Name, long At)> _samples = [];

    public long Value => _samples.First?.Value.Count ?? 0;

    /// <summary>Gets the name that was recorded together with <see cref="Value"/>.</summary>
    public string? Name => _samples.First?.Value.Name;

    public void Record(long value, string? name = null)
    {
        while (_samples.First is { } oldest && _clock.GetElapsedTime(oldest.Value.At) > period)
        {
            _samples.RemoveFirst();
        }

        while (_samples.Last?.Value.Count <= value)
        {
            _samples.RemoveLast();
        }

        _samples.AddLast((value, name, _clock.GetTimestamp()));
    }
}
