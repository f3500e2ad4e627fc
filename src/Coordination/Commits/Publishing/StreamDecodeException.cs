namespace AspireRedis.Coordination;

/// <summary>The exception that is thrown when an entry cannot be read as an event of its stream.</summary>
/// <remarks>
/// A malformed entry becomes a dead letter immediately. An event with an unknown type, subtype, enum member or version first waits
/// for an instance that can read it, for up to <see cref="ConsumerGroupOptions.UnreadableTimeout"/>.
/// </remarks>
internal sealed class StreamDecodeException : PermanentFailureException
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="reason">The reason why the entry cannot be read.</param>
    public StreamDecodeException(string reason)
        : base(reason)
    {
    }

    /// <summary>Gets the unrecognized format; null if the entry is malformed.</summary>
    internal EventFormat? UnknownFormat { get; init; }
}
