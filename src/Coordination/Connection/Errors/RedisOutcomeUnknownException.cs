namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when a command was sent but its reply was lost. The command may have been applied.
/// Retry it if it can safely run twice. Otherwise, first read the data to find out whether the command was applied.
/// </summary>
public sealed class RedisOutcomeUnknownException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="RedisOutcomeUnknownException"/> class.</summary>
    /// <param name="innerException">
    /// The error that occurred while the client was waiting for the reply, or retrying.
    /// </param>
    public RedisOutcomeUnknownException(Exception innerException)
        : base(WriteOutcome.Unknown, FailureCause.Outage, Describe(innerException), innerException)
    {
    }

    private static string Describe(Exception? cause)
    {
        var reason = cause is RedisUnavailableException ? "no primary accepted a retry in time." : cause?.Message;
        return $"The reply was lost, so the outcome is unknown: {reason}";
    }
}
