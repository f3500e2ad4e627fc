using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Provides options for acquiring a lease.</summary>
public sealed record LeaseOptions
{
    /// <summary>
    /// The maximum value of <see cref="Ttl"/>. If a holder crashes, other clients have to wait until its lease expires.
    /// </summary>
    public static readonly TimeSpan MaxTtl = TimeSpan.FromHours(1);

    internal static readonly TimeSpan MinTtl = TimeSpan.FromMilliseconds(100);

    internal static readonly LeaseOptions Default = new();

    /// <summary>The default options of <c>AcquireAsync</c>.</summary>
    internal static readonly LeaseOptions DefaultOfAcquire = new() { WaitTimeout = TimeSpan.FromSeconds(10) };

    // Represents an infinite timeout. Unlike Timeout.InfiniteTimeSpan, which is negative, it can be compared and added.
    private static readonly TimeSpan s_endless = TimeSpan.FromDays(100_000);

    /// <summary>
    /// Gets or sets the time after which the lease expires if it is not renewed. If the holder crashes, other clients
    /// have to wait until then. The default is 10 s, and the allowed range is 100 ms to <see cref="MaxTtl"/>.
    /// </summary>
    public TimeSpan Ttl { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the maximum time to wait if the lease is held, up to 30 days. Use zero to try only once, or
    /// <see cref="Timeout.InfiniteTimeSpan"/> to wait indefinitely. With null, the default, <c>TryAcquireAsync</c>
    /// tries once and <c>AcquireAsync</c> waits for up to 10 s.
    /// </summary>
    /// <remarks>
    /// If Redis does not respond, the call can take up to five seconds longer. It then throws
    /// <see cref="RedisOutcomeUnknownException"/> or <see cref="RedisUnavailableException"/>. If Redis grants the lease
    /// after that, the library releases it. If replicas do not acknowledge the lease, the call tries again for up to five
    /// seconds of this time. It then throws <see cref="NotDurableException"/>.
    /// </remarks>
    public TimeSpan? WaitTimeout { get; set; }

    /// <summary>
    /// Gets <see cref="WaitTimeout"/> as a value that can be compared and added: zero if it is null, and a very long
    /// time if it is infinite.
    /// </summary>
    internal TimeSpan Wait => WaitTimeout == Timeout.InfiniteTimeSpan ? s_endless : WaitTimeout ?? TimeSpan.Zero;

    /// <summary>
    /// Gets or sets the time within which a waiter must confirm a lease that was handed to it. If the waiter's instance
    /// has died, the next waiter gets the lease after this time. A dead instance causes this delay only once, even if it
    /// had several waiters. A waiter that confirms too late moves to the end of the queue.
    /// The default is 1 s.
    /// </summary>
    internal TimeSpan HandoffTimeout { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Gets or sets the servers that must have the lease, and each renewal, before the holder may rely on it. With null,
    /// the default, the lease has the same level as a transaction, but <see cref="Durability.Replica"/> replaces
    /// <see cref="Durability.Region"/>. Redlock ignores this option.
    /// </summary>
    /// <remarks>
    /// At level <see cref="Durability.Memory"/>, a failover can give the lease to a second holder. At the other levels,
    /// the holder loses the lease if durable writes fail for about two thirds of <see cref="Ttl"/>.
    /// </remarks>
    public Durability? Durability { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the holder writes only to this Redis deployment, and only with
    /// transactions or scripts that check the lease. The default is false.
    /// </summary>
    /// <remarks>
    /// This option matters only if you have a standby region. If it is true, other clients can acquire an exclusive
    /// lease as soon as the standby region becomes active, because the former holder can no longer write. If it is
    /// false, they must wait until the lease expires.
    /// </remarks>
    internal bool OnlyFencedWrites { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the Redis key of an exclusive lease is exactly its name. The default is
    /// false, so a name without a hash tag gets the suffix <c>:{default}</c>, which puts the lease into the default
    /// partition.
    /// </summary>
    /// <remarks>
    /// Use true if a client that does not use this library dictates the key. All callers of one lease must use the same value. Any
    /// text is then a valid name. With either value, waiters poll every 100 to 300 ms while such a client holds the lock.
    /// </remarks>
    public bool UseNameAsKey { get; set; }

    /// <summary>Gets the number of permits to take from a concurrency limit.</summary>
    internal int Weight { get; set; } = 1;

    /// <summary>
    /// Gets a value indicating whether a full Redis must grant the lease, because its holder frees memory.
    /// </summary>
    internal bool EvenIfFull { get; init; }

    /// <summary>
    /// Gets a value indicating whether the caller only stands by to replace the holder. Its wait is no contention, so the
    /// metrics and the dashboard leave it out.
    /// </summary>
    internal bool StandsBy { get; init; }

    /// <summary>Copies the options, because a lease reads them for as long as it is held.</summary>
    internal static LeaseOptions ValidCopyOf(LeaseOptions? options)
    {
        // No caller can change the library's own defaults.
        if (options is null || ReferenceEquals(options, DefaultOfAcquire))
        {
            return options ?? Default;
        }

        var copy = options with { };
        copy.Validate();
        return copy;
    }

    internal void Validate()
    {
        if (Durability == Coordination.Durability.Region)
        {
            throw new ArgumentOutOfRangeException(
                nameof(Durability),
                "LeaseOptions.Durability cannot be Region: a lease belongs to one region, unlike the writes under it.");
        }

        OptionRange.CheckDefined<Durability>(Durability);
        OptionRange.CheckTime(Ttl, MinTtl, MaxTtl);
        if (WaitTimeout != Timeout.InfiniteTimeSpan)
        {
            OptionRange.CheckTime(Wait, TimeSpan.Zero, option: nameof(WaitTimeout));
        }
    }
}
