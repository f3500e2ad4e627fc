namespace AspireRedis.Regions;

/// <summary>
/// Tracks whether an agent does its job. Only a success counts, so a check that hangs or changes nothing is a problem
/// too. Safe for concurrent use.
/// </summary>
internal sealed class RegionAgentProgress(RegionOptions options, TimeProvider clock)
{
    private readonly Lock _lock = new();
    private long? _succeededAt;
    private string? _failure;

    /// <summary>Gets the reason why the agent has had no recent success; null if it has had one.</summary>
    public string? Problem
    {
        get
        {
            lock (_lock)
            {
                // A waiting agent needs LeaseTtl for each attempt to take over.
                var isRecent = _succeededAt is { } at && clock.GetElapsedTime(at) < options.LeaseTtl * 2;
                return isRecent ? null : _failure ?? "it has not completed a recent check";
            }
        }
    }

    /// <summary>Records the result of a check.</summary>
    /// <param name="failure">The reason why the check did not succeed; null if it did.</param>
    public void Record(string? failure)
    {
        lock (_lock)
        {
            _failure = failure;
            _succeededAt = failure is null ? clock.GetTimestamp() : _succeededAt;
        }

        // Adding zero creates the series, without which an alert could not name an agent that has never succeeded.
        RegionMetrics.AgentSuccesses.Add(failure is null ? 1 : 0, RegionMetrics.Of(options.Name));
    }
}
