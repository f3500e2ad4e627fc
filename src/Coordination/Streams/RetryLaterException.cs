using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>
/// The exception that a handler throws to receive its event again after a delay, for example after HTTP status 429. The delivery does not
/// count towards <see cref="ConsumerGroupOptions.MaxDeliveries"/>.
/// </summary>
/// <remarks>If the instance stops during the delay, another instance may deliver the event earlier.</remarks>
public sealed class RetryLaterException : Exception
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="delay">The time until the next delivery, from 1 ms to 30 days.</param>
    /// <exception cref="ArgumentOutOfRangeException">The delay is out of range.</exception>
    public RetryLaterException(TimeSpan delay)
        : base($"The handler has asked to receive the event again in {delay}.")
    {
        OptionRange.CheckTime(delay, TimeSpan.FromMilliseconds(1));
        Delay = delay;
    }

    /// <summary>Gets the time until the next delivery.</summary>
    public TimeSpan Delay { get; }
}
