namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when a planned switchover fails. <see cref="Promoted"/> indicates whether there is a
/// new primary anyway.
/// </summary>
public sealed class SwitchoverException : Exception
{
    /// <summary>Initializes a new instance of the <see cref="SwitchoverException"/> class.</summary>
    /// <param name="message">The reason for the failure.</param>
    /// <param name="promoted">true if a replica was promoted before the failure.</param>
    /// <param name="innerException">The exception that caused the failure; null if there is none.</param>
    public SwitchoverException(string message, bool promoted = false, Exception? innerException = null)
        : base(message, innerException)
        => Promoted = promoted;

    /// <summary>
    /// Gets a value indicating whether a replica was promoted before the failure. If not, writes continue on the old
    /// primary, unless the message asks you to check which node is the primary.
    /// </summary>
    public bool Promoted { get; }
}
