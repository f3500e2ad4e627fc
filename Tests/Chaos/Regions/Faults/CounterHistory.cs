using System.Globalization;

namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>An acknowledged increment of a counter.</summary>
/// <param name="Region">The region that acknowledged the increment.</param>
/// <param name="SentAt">The time at which the client sent the increment.</param>
/// <param name="At">The time of the acknowledgement.</param>
/// <param name="Value">The new value of the counter.</param>
internal sealed record Increment(string Region, DateTimeOffset SentAt, DateTimeOffset At, long Value)
{
    public override string ToString()
        => string.Create(CultureInfo.InvariantCulture, $"{Region} acknowledged {Value} at {At:HH:mm:ss.fff}");
}

/// <summary>Records the acknowledged increments of one counter in both regions. Safe for concurrent use.</summary>
internal sealed class CounterHistory
{
    private readonly Lock _lock = new();
    private readonly List<Increment> _increments = [];
    private int _count;

    /// <summary>Gets the number of increments that were ever added.</summary>
    public int Count => Volatile.Read(ref _count);

    public void Add(Increment increment)
    {
        lock (_lock)
        {
            _increments.Add(increment);
            _count++;
        }
    }

    /// <summary>Returns whether a region has acknowledged an increment that was sent after the given time.</summary>
    public bool HasAcknowledged(string region, DateTimeOffset since)
    {
        lock (_lock)
        {
            return _increments.FindLast(i => i.Region == region)?.SentAt > since;
        }
    }

    /// <summary>Forgets the increments that a region was allowed to lose.</summary>
    /// <param name="region">The lost region.</param>
    /// <param name="replicatedUntil">The time up to which the standby had all writes.</param>
    /// <param name="backAt">The time at which the region returned. It may not lose increments that were sent later.</param>
    public void AllowLoss(string region, DateTimeOffset replicatedUntil, DateTimeOffset backAt)
    {
        lock (_lock)
        {
            _increments.RemoveAll(i => i.Region == region && i.At > replicatedUntil && i.SentAt < backAt);
        }
    }

    /// <summary>
    /// Describes the first increment whose value is not above that of an earlier one; returns null if there is none.
    /// Increments that overlap in time may have any order, but never the same value.
    /// </summary>
    public string? FindStepBack()
    {
        lock (_lock)
        {
            Increment? previous = null;
            Increment? lastSent = null;
            foreach (var increment in _increments.OrderBy(i => i.Value).ThenBy(i => i.At))
            {
                if (increment.Value == previous?.Value)
                {
                    return $"{previous}, and then {increment}";
                }
                if (increment.At < lastSent?.SentAt)
                {
                    return $"{increment}, and then {lastSent}";
                }
                previous = increment;
                lastSent = lastSent?.SentAt > increment.SentAt ? lastSent : increment;
            }
            return null;
        }
    }
}
