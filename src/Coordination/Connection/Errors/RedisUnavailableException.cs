namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when no primary accepts a command in time. The command was not applied, so you can
/// retry it.
/// </summary>
public sealed class RedisUnavailableException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="RedisUnavailableException"/> class.</summary>
    /// <param name="innerException">The exception from the last attempt.</param>
    public RedisUnavailableException(Exception innerException)
        : base(
            WriteOutcome.NotApplied,
            FailureCause.Outage,
            $"No primary accepted the command, so it was not applied: {FindReason(innerException)}",
            innerException)
    {
    }

    private static string? FindReason(Exception? exception)
    {
        // While the server rejects the password, the client reports commands that time out.
        for (var cause = exception; cause is not null; cause = cause.InnerException)
        {
            if (RedisFailure.IsAuthenticationFailure(cause))
            {
                return $"The server rejected the user name or the password. {cause.Message}";
            }

            if (RedisFailure.IsSlotMoving(cause))
            {
                // The client's own message would blame the network.
                return "Its slot is moving to another shard. Try again after the move; see docs/guides/cluster.md.";
            }
        }

        return exception?.Message;
    }
}
