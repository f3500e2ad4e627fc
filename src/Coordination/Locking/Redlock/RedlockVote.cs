using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A node's vote. The node can grant the lease, refuse it because of another holder or a higher fencing token, or fail.
/// </summary>
internal sealed record RedlockVote(RedlockNode Node)
{
    public bool IsGranted { get; private init; }

    /// <summary>Gets the current holder if the node refused the lease for this reason; otherwise, null.</summary>
    public string? Holder { get; private init; }

    /// <summary>Gets the time until the lease of the <see cref="Holder"/> expires.</summary>
    public TimeSpan ExpiresIn { get; private init; }

    /// <summary>
    /// Gets the last fencing token if the node refused the lease because the proposed token was too low; otherwise, 0.
    /// </summary>
    public long LastToken { get; private init; }

    /// <summary>Gets the node's last fencing token if the request has only read the lease; otherwise, 0.</summary>
    public long StoredToken { get; private init; }

    public Exception? Error { get; init; }

    /// <summary>Gets a value indicating whether no reply has arrived, so the node may have granted the lease.</summary>
    public bool IsUnknown { get; init; }

    /// <summary>Parses the reply of <c>redlock-grant.lua</c>.</summary>
    public static RedlockVote Read(RedlockNode node, RedisResult reply)
    {
        var vote = new RedlockVote(node) { StoredToken = reply.Length > 3 ? (long)reply[3] : 0 };
        return (int)reply[0] switch
        {
            1 => vote with { IsGranted = true },
            -1 => vote with { LastToken = (long)reply[1] },
            _ => vote with { Holder = (string?)reply[1], ExpiresIn = AcquireReply.ExpiryOf((long)reply[2]) },
        };
    }
}
