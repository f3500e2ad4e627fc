namespace AspireRedis.Coordination;

/// <summary>The exception that is thrown when an entry cannot be read as an event of its stream.</summary>
/// <remarks>
/// The entry becomes a dead letter immediately. However, an entry with a newer schema version first waits for an upgraded instance, for up
/// to <see cref="ConsumerGroupOptions.NewerVersionsWait"/>.
/// </remarks>
public sealed class StreamDecodeException : PermanentFailureException
{
    /// <summary>Initializes the exception.</summary>
    /// <param name="reason">The reason why the entry cannot be read.</param>
    public StreamDecodeException(string reason)
        : base(reason)
    {
    }

    /// <summary>
    /// Gets whether the entry has a newer schema version than this process supports, which happens during a rolling
    /// upgrade.
    /// </summary>
    public bool IsNewerVersion { get; init; }
}
