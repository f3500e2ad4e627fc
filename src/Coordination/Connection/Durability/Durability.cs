using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Specifies which servers must have a write before the call returns.</summary>
public enum Durability
{
    /// <summary>Only the primary has applied the write. A failover can lose it.</summary>
    Memory = 0,

    /// <summary>
    /// Every replica that could be promoted has the write too, and at least one. The write survives a failover;
    /// docs/reference/guarantees.md states the assumptions.
    /// </summary>
    Replica = 1,

    /// <summary>
    /// The primary and the replicas that <see cref="Replica"/> requires have written the data to disk. The write
    /// survives a power failure of all servers. Requires Redis 7.2 or later with <c>appendonly yes</c> and
    /// <c>appendfsync always</c>. Otherwise, the call throws <see cref="DurabilityNotSupportedException"/> and writes
    /// nothing.
    /// </summary>
    Fsync = 2,

    /// <summary>
    /// The replicas that <see cref="Replica"/> requires have the write, and so does a server in the standby region. The
    /// write survives the loss of the active region. Each write needs an additional round trip between the regions, and
    /// fails while the standby region is unavailable. Without regions, the call throws
    /// <see cref="DurabilityNotSupportedException"/> and writes nothing.
    /// </summary>
    Region = 3,
}

/// <summary>
/// The exception that is thrown when the servers do not support the requested level of durability. Nothing was written.
/// </summary>
public sealed class DurabilityNotSupportedException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="DurabilityNotSupportedException"/> class.</summary>
    /// <param name="durability">The requested level.</param>
    /// <param name="reason">The reason why the servers do not support the level.</param>
    public DurabilityNotSupportedException(Durability durability, string reason)
        : base(
            WriteOutcome.NotApplied,
            FailureCause.Caller,
            $"Durability level {durability} is not supported: {reason}")
        => Durability = durability;

    /// <summary>Gets the requested level.</summary>
    public Durability Durability { get; }
}

/// <summary>
/// The exception that is thrown when the primary applied a write, but too few replicas acknowledged it in time. A
/// failover can lose the write. Retry it if it can safely run twice, or check later whether it still exists.
/// </summary>
public sealed class NotDurableException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="NotDurableException"/> class.</summary>
    /// <param name="required">The number of replicas that had to acknowledge the write.</param>
    /// <param name="acknowledged">The number of replicas that acknowledged it.</param>
    /// <param name="timeout">The time within which the replicas had to acknowledge the write.</param>
    /// <param name="result">The result of the write on the primary.</param>
    public NotDurableException(int required, long acknowledged, TimeSpan timeout, RedisResult result)
        : this(required, acknowledged, timeout, result, detail: "")
    {
    }

    internal NotDurableException(AckVerdict verdict, TimeSpan timeout, RedisResult result, string advice = "")
        : this(verdict.Required, verdict.Acknowledged, timeout, result, $" It waited for {verdict.DescribeAwaited()}.{advice}")
    {
    }

    private NotDurableException(int required, long acknowledged, TimeSpan timeout, RedisResult result, string detail)
        : base(
            WriteOutcome.NotDurable,
            FailureCause.Outage,
            $"{acknowledged} of {required} replicas acknowledged the write within {timeout.TotalMilliseconds:0} ms."
            + detail)
    {
        Required = required;
        Acknowledged = acknowledged;
        Result = result;
    }

    /// <summary>Gets the number of replicas that had to acknowledge the write.</summary>
    public int Required { get; }

    /// <summary>Gets the number of replicas that acknowledged the write.</summary>
    public long Acknowledged { get; }

    /// <summary>Gets the result of the write on the primary.</summary>
    public RedisResult Result { get; private set; }

    /// <summary>
    /// Gets or sets a value indicating whether <see cref="Result"/> comes from a retry after a lost reply. A failover
    /// can then bring back the earlier attempt, which may have had another result.
    /// </summary>
    internal bool FollowsLostReply { get; set; }

    /// <summary>Gets a value indicating whether the caller's transaction has changed data. It is false for a lease or a read.</summary>
    internal bool IsMainChange { get; private set; }

    /// <summary>Returns the exception for one of several calls that were sent as one write.</summary>
    internal NotDurableException WithResult(RedisResult result)
    {
        var copy = (NotDurableException)MemberwiseClone();
        copy.Result = result;
        return copy;
    }

    // The commits of one batch share an exception.
    internal NotDurableException ForMainChange()
    {
        var copy = (NotDurableException)MemberwiseClone();
        copy.IsMainChange = true;
        return copy;
    }
}
