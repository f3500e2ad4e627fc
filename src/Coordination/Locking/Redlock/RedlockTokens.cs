namespace AspireRedis.Coordination;

/// <summary>
/// Creates fencing tokens for leases on independent nodes. A node grants a lease only if the token is higher than the
/// last one it has seen. It stores the new token in the same step; see <c>redlock-grant.lua</c>.
/// </summary>
/// <remarks>
/// <para>
/// Tokens increase with every acquisition, because any two majorities have a node in common. This node stored the first
/// lease's token before it granted the second lease, so the second token is higher. If nodes reject a token because it
/// is too low, the same owner proposes a higher one.
/// </para>
/// <para>
/// A token is the time of the client's clock in microseconds, which is nearly always high enough. Clocks matter only if
/// the common node no longer has the last token. This happens if the node lost its data, or if the lease was not used
/// for a day. Tokens then still increase, provided that the clocks of the two clients differ by less than the time
/// between the two leases. After a restart, this time is at least <see cref="RedlockOptions.MaxTtl"/>.
/// </para>
/// <para>
/// A renewal repeats the request with the same token. If the lease was released or has expired on a node, that node
/// rejects the renewal, because a free lease needs a higher token. Only a node that has lost its data accepts the
/// renewal.
/// </para>
/// The tokens follow the same rule as ballot numbers in Paxos. The clock is a hybrid logical clock (Kulkarni et al.,
/// 2014). Safe for concurrent use.
/// </remarks>
internal sealed class RedlockTokens(TimeProvider clock)
{
    // One minute. If another client's clock is further ahead than this, the clock is wrong and is ignored.
    private const long MaxAhead = 60_000_000;

    private long _last;
    private long _ahead;

    /// <summary>Returns a token that this process has not proposed yet.</summary>
    /// <param name="above">The highest token that a node has reported for the lease.</param>
    public long Next(long above)
    {
        while (true)
        {
            var last = Volatile.Read(ref _last);
            var next = Math.Max(last + 1, GetUnixMicroseconds() + Volatile.Read(ref _ahead));
            if (next <= above)
            {
                // Use this token only for this lease, because other leases do not need such a high one.
                return above + 1;
            }

            if (Interlocked.CompareExchange(ref _last, next, last) == last)
            {
                return next;
            }
        }
    }

    /// <summary>Records that another client's clock is ahead, so that the next proposals are high enough.</summary>
    public void Learn(long seen)
    {
        var ahead = seen - GetUnixMicroseconds();
        if (ahead > MaxAhead)
        {
            return;
        }

        var known = Volatile.Read(ref _ahead);
        while (ahead > known)
        {
            Interlocked.CompareExchange(ref _ahead, ahead, known);
            known = Volatile.Read(ref _ahead);
        }
    }

    private long GetUnixMicroseconds() => (clock.GetUtcNow() - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
}
