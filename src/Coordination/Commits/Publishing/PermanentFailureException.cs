namespace AspireRedis.Coordination;

/// <summary>
/// The exception that a handler throws to prevent further retries. The entry becomes a dead letter immediately, with the exception message
/// as the reason.
/// </summary>
public class PermanentFailureException : Exception
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="reason">The reason why the event cannot be handled.</param>
    public PermanentFailureException(string reason)
        : base(reason)
    {
    }
}
