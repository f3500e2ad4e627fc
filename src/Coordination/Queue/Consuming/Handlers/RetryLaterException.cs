using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Specifies which events wait after a <see cref="RetryLaterException"/>. Running handlers continue.</summary>
public enum RetryScope
{
    /// <summary>The event waits, and so do later events with its ordering key.</summary>
    Event,

    /// <summary>
    /// All events with the same <see cref="EventOptions{T}.FairnessKey"/> wait. If the event has no such key, the
    /// delivery fails.
    /// </summary>
    FairnessKey,

    /// <summary>All events of the stream wait, in all instances of the group. Resuming the group ends the wait.</summary>
    Group,
}

/// <summary>
/// The exception that a handler throws to receive its event again after a delay, for example after HTTP status 429.
/// The delivery does not count towards <see cref="ConsumerGroupOptions.MaxDeliveries"/>.
/// </summary>
public sealed class RetryLaterException : Exception
{
    private static readonly TimeSpan s_minDelay = TimeSpan.FromMilliseconds(1);

    /// <summary>Initializes the exception.</summary>
    /// <param name="delay">The time until the next delivery, up to 30 days. Less than 1 ms counts as 1 ms.</param>
    /// <param name="scope">The events that wait.</param>
    /// <exception cref="ArgumentOutOfRangeException">The delay is too long, or the scope is not defined.</exception>
    public RetryLaterException(TimeSpan delay, RetryScope scope = RetryScope.Event)
        : base($"The handler has asked to receive the event again in {delay}.")
    {
        delay = delay < s_minDelay ? s_minDelay : delay;
        OptionRange.CheckTime(delay, s_minDelay);
        OptionRange.CheckDefined<RetryScope>(scope);
        Delay = delay;
        Scope = scope;
    }

    /// <summary>Gets the time until the next delivery.</summary>
    public TimeSpan Delay { get; }

    /// <summary>Gets the events that wait.</summary>
    public RetryScope Scope { get; }
}
