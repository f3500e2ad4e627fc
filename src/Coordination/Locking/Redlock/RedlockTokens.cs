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
    private readonly Lock _lock = new();
    private long _last;

    /// <summary>Returns a token that this instance has not proposed yet.</summary>
    /// <param name="above">The highest token that a node has reported for the lease.</param>
    public long Next(long above)
    {
        var microseconds = (clock.GetUtcNow() - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        lock (_lock)
        {
            // A token from a wrong clock must not spread to other leases, so it is not stored.
            _last = Math.Max(_last + 1, microseconds);
            return Math.Max(_last, above + 1);
        }
    }
}
