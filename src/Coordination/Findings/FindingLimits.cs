namespace AspireRedis.Coordination;

/// <summary>The limits above which the state of a group is more than a notice. Null means that there is no limit.</summary>
internal sealed record FindingLimits(long? MaxLag, TimeSpan? MaxPendingAge, TimeSpan MaxSilence, long? MaxDeadLetters)
{
    public static readonly TimeSpan DefaultMaxSilence = TimeSpan.FromMinutes(1);

    /// <summary>Gets the limits for the page and the dashboard. Only a group's own service knows which backlog it expects.</summary>
    public static FindingLimits OfObservers { get; } = new(MaxLag: null, MaxPendingAge: null, DefaultMaxSilence, MaxDeadLetters: 0);
}
