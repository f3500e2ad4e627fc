using AspireRedis.Coordination.Failover;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Selects the log level for repeated failures, so that they do not flood the log.</summary>
/// <remarks>
/// If Redis permanently rejects a command, for example with NOPERM, only the first failure is a warning. If another region is active,
/// nothing is logged, because the region monitor already reports this. Each loop needs its own instance.
/// </remarks>
internal sealed class FailureLogThrottle
{
    private bool _isReported;

    public static bool IsRefusal(Exception exception)
        => exception is RedisServerException && RedisFailure.Of(exception) == RedisFailureKind.Final;

    public LogLevel GetLogLevel(Exception exception)
    {
        if (RegionNotActiveException.IsCauseOf(exception))
        {
            return LogLevel.None;
        }
        var isRefusal = IsRefusal(exception);
        var level = isRefusal && !_isReported ? LogLevel.Warning : LogLevel.Debug;
        _isReported = isRefusal;
        return level;
    }

    /// <summary>Resets the state after a success, so that the next rejection is logged as a warning again.</summary>
    public void Reset() => _isReported = false;
}
