namespace AspireRedis.Coordination;

/// <summary>The unfinished events of one fairness key in a consumer group. Immutable.</summary>
/// <param name="Key">The fairness key; empty for events whose key is not known.</param>
/// <param name="Count">The number of events that are waiting or running.</param>
/// <param name="IsPaused">true if an operator has paused the key.</param>
public sealed record KeyBacklog(string Key, long Count, bool IsPaused)
{
    /// <summary>Returns the largest backlogs and as many paused ones, so that an operator can always resume a key.</summary>
    internal static List<KeyBacklog> Select(IEnumerable<KeyBacklog> backlogs, int count)
    {
        var sorted = backlogs.OrderByDescending(backlog => backlog.Count)
            .ThenBy(backlog => backlog.Key, StringComparer.Ordinal)
            .ToList();
        return [.. sorted.Take(count).Union(sorted.Where(backlog => backlog.IsPaused).Take(count))];
    }
}
