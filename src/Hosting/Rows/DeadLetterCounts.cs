using AspireRedis.Coordination;

namespace AspireRedis.Hosting.Rows;

/// <summary>The number of dead letters that each group of a stream has. Immutable.</summary>
/// <remarks>Redis knows only their total. Counting reads all of them, so the rows share the counts, and keep them for a time.</remarks>
internal sealed class DeadLetterCounts(Dictionary<string, int> counts, bool hasMore, long total)
{
    // The total stays the same if one dead letter is requeued while another group adds one.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromSeconds(5);

    private readonly Deadline _expiry = new(TimeProvider.System, s_maxAge);

    /// <summary>Gets a value indicating whether the stream has too many dead letters to count them all.</summary>
    public bool HasMore => hasMore;

    /// <summary>Counts the dead letters of a stream that has the given total.</summary>
    public static async Task<DeadLetterCounts> ReadAsync(DeadLetterStore store, string stream, long total, CancellationToken token)
    {
        if (total == 0)
        {
            return new DeadLetterCounts([], hasMore: false, total);
        }

        var (byGroup, isIncomplete) = await store.CountByGroupAsync(stream, token);
        return new DeadLetterCounts(byGroup, isIncomplete, total);
    }

    public int Of(string group) => counts.GetValueOrDefault(group);

    public bool IsCurrent(long currentTotal) => currentTotal == total && !_expiry.HasPassed;
}
