namespace AspireRedis.Coordination;

/// <summary>An outbox and its inbox in a SQL database, as consumers and the in-memory Redis see them.</summary>
internal interface IOutbox
{
    string Name { get; }

    /// <summary>Returns true if the relay has something to publish now.</summary>
    Task<bool> HasDueEventsAsync(CancellationToken cancellationToken);

    /// <summary>Returns true if the inbox records an event as handled.</summary>
    /// <exception cref="InboxUnavailableException">The inbox cannot be read.</exception>
    Task<bool> HasHandledAsync(string deliveryId, CancellationToken cancellationToken);

    void WakeRelay();
}
