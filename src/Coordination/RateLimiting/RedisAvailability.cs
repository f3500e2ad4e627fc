using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Tracks whether Redis replies to the limiters in time. While it does not, only one caller per <see cref="Pause"/>
/// calls Redis, so that the others do not have to wait. Safe for concurrent use.
/// </summary>
internal sealed class RedisAvailability(TimeProvider clock, ILogger logger)
{
    /// <summary>The time between two attempts to call Redis while it is unavailable.</summary>
    public static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();
    private long _lastAnswer;
    private Deadline _retryAt;
    private bool _hasLoggedRejection;
    private volatile bool _isUnavailable;

    /// <summary>Returns whether the caller should call Redis.</summary>
    public bool ShouldTry()
    {
        if (!_isUnavailable)
        {
            return true;
        }

        lock (_lock)
        {
            var isDue = _retryAt.HasPassed;
            if (isDue)
            {
                _retryAt = new Deadline(clock, Pause);
            }

            return isDue;
        }
    }

    public void ReportSuccess()
    {
        Volatile.Write(ref _lastAnswer, clock.GetTimestamp());
        if (Interlocked.Exchange(ref _isUnavailable, false))
        {
            logger.LogInformation("Redis is available for rate limits again.");
        }
    }

    /// <summary>Reports that a call to Redis failed or timed out.</summary>
    /// <param name="start">The timestamp at which the call started.</param>
    /// <param name="exception">The exception.</param>
    public void ReportFailure(long start, Exception exception)
    {
        // A corrupt key or a missing permission concerns one partition, and must not switch off the limits of others.
        if (exception.GetBaseException() is RedisServerException rejection && RedisFailure.Of(rejection) == RedisFailureKind.Final)
        {
            var level = Interlocked.Exchange(ref _hasLoggedRejection, true) ? LogLevel.Debug : LogLevel.Warning;
            logger.Log(level, exception, "Redis rejected the script of a rate limit, so its WhenUnavailable setting applies.");
            return;
        }

        // If Redis has replied to another caller since then, a single late reply does not mean that it is unavailable.
        if (Volatile.Read(ref _lastAnswer) > start)
        {
            return;
        }

        lock (_lock)
        {
            _retryAt = new Deadline(clock, Pause);
            if (!_isUnavailable)
            {
                _isUnavailable = true;
                logger.LogWarning(
                    "Redis is unavailable for rate limits, so each limit applies its WhenUnavailable setting. Reason: {Reason}",
                    exception is OperationCanceledException ? "no reply in time" : exception.Message);
            }
        }
    }
}
