namespace AspireRedis.Coordination;

/// <summary>An outbox in a SQL database, as the in-memory Redis sees it when a test waits for work.</summary>
internal interface IOutbox
{
    string Name { get; }

    /// <summary>Returns true if the relay has something to publish now.</summary>
    Task<bool> HasDueEventsAsync(CancellationToken cancellationToken);

    void WakeRelay();
}
