namespace AspireRedis.Chaos.LockHistory.Checking;

/// <summary>
/// Checks mutual exclusion. In the order of the fencing tokens, each client must stop considering itself the holder before the next one
/// acquires the lease. The only exception is a failover that lost a lease that is not durable (<see cref="History.LostBetween"/>).
/// Fencing tokens then protect the data, so <see cref="FencingRule"/> has no such exception.
/// </summary>
internal static class ExclusionRule
{
    public static void Check(History history, Attempt[] byToken, CheckerOptions options, Verdict verdict)
    {
        // The attempts with smaller tokens, sorted by BelievesUntil. The loop below reads them backwards, and stops at the first one that
        // does not overlap.
        var ttl = (long)options.Ttl.TotalNanoseconds;
        var before = new SortedSet<(long Until, int Index)>();
        for (var i = 0; i < byToken.Length; i++)
        {
            var attempt = byToken[i];
            if (!attempt.HasBelieved)
            {
                continue;
            }
            foreach (var (until, index) in before.Reverse())
            {
                if (until <= attempt.AcquiredAt)
                {
                    break;
                }
                var other = byToken[index];
                if (!options.IsDurable && history.LostBetween(other, attempt, ttl))
                {
                    verdict.OverlapsByFailover++;
                    continue;
                }
                var together = Math.Min(until, attempt.BelievesUntil) - Math.Max(other.AcquiredAt, attempt.AcquiredAt);
                verdict.Violations.Add(new Violation(
                    Rule.Exclusion,
                    attempt.IsScript && other.AcquiredAt < attempt.AcquiredAt ? $"{attempt} ran while {other} considered itself the holder"
                        : together > 0 ? $"{other} and {attempt} both considered themselves the holder for {together / 1e6:0.###} ms"
                        : $"{attempt} held the lease before {other}, which has the smaller token",
                    Math.Min(other.AcquiredAt, attempt.AcquiredAt), Math.Max(until, attempt.BelievesUntil), other, attempt));
            }
            before.Add((attempt.BelievesUntil, i));
        }
    }
}
