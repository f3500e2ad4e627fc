using AspireRedis.Coordination.Common;
using AspireRedis.Testing;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Helps the cases whose handlers break rules on purpose, and which check what follows, as they do on Redis.</summary>
internal static class BrokenRules
{
    /// <summary>Advances the clock by the whole period, although the in-memory Redis throws after each broken rule.</summary>
    public static async Task AdvancePastBrokenRulesAsync(this InMemoryRedis redis, TimeSpan period)
    {
        var end = redis.Clock.GetUtcNow() + period;
        while (true)
        {
            try
            {
                await redis.AdvanceAsync(end - redis.Clock.GetUtcNow());
                return;
            }
            catch (Exception e) when (IsBrokenRule(e))
            {
                // The next call continues at the current time.
            }
        }
    }

    private static bool IsBrokenRule(Exception e)
        => e is PartitionException || Misuse.IsCauseOf(e) || e.Message.StartsWith("CommitAsync was called twice", StringComparison.Ordinal);
}
