namespace AspireRedis.Coordination;

/// <summary>A store outside Redis whose relay publishes events. The in-memory Redis waits until it has none left.</summary>
internal interface IOutbox
{
    string Name { get; }

    /// <summary>Returns true if the relay has something to publish now.</summary>
    Task<bool> HasDueEventsAsync(CancellationToken cancellationToken);

    void WakeRelay();

    /// <summary>Describes the last events that the application did not save with their data, once; null if there are none.</summary>
    string? TakeLoss();
}
