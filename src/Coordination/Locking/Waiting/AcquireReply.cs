using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The reply to an attempt to acquire a lease.</summary>
internal readonly record struct AcquireReply
{
    /// <summary>Gets the fencing token; null if another client holds the lease.</summary>
    public long? FencingToken { get; private init; }

    /// <inheritdoc cref="ILease.Permit"/>
    public int Permit { get; private init; }

    /// <summary>Gets a value indicating whether the previous holder handed off the lease.</summary>
    public bool WasHandedOff { get; private init; }

    /// <summary>Gets the time until the current lease expires.</summary>
    public TimeSpan ExpiresIn { get; private init; }

    /// <summary>
    /// Gets a value indicating whether the key of the lease has no expiry, which the library always sets.
    /// </summary>
    public bool NeverExpires { get; private init; }

    /// <summary>Gets the zero-based position in the queue; -1 if the caller is not in the queue.</summary>
    public int QueuePosition { get; private init; }

    /// <summary>Gets the value of an exclusive lease that another caller holds.</summary>
    public string? Holder { get; private init; }

    /// <summary>Gets the timestamp at which the request was sent.</summary>
    public long SentAt { get; init; }

    public static AcquireReply Read(RedisResult reply)
    {
        if (reply.Resp2Type == ResultType.Integer)
        {
            return new AcquireReply { FencingToken = (long)reply };
        }

        if ((int)reply[0] == 1)
        {
            return new AcquireReply
            {
                FencingToken = (long)reply[1],
                WasHandedOff = (int)reply[2] == 1,
                Permit = (int)reply[3],
            };
        }

        var ttlMilliseconds = (long)reply[1];
        return new AcquireReply
        {
            ExpiresIn = ExpiryOf(ttlMilliseconds),
            NeverExpires = ttlMilliseconds < 0,
            QueuePosition = (int)reply[2],
            Holder = (string?)reply[3],
        };
    }

    /// <summary>Converts a reply to PTTL. A lock without an expiry is treated as a lease with the maximum TTL.</summary>
    public static TimeSpan ExpiryOf(long ttlMilliseconds)
        => ttlMilliseconds < 0 ? LeaseOptions.MaxTtl : TimeSpan.FromMilliseconds(ttlMilliseconds + 1);
}
