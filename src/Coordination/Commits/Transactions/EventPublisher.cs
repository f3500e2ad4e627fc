namespace AspireRedis.Coordination;

/// <summary>Publishes each event in a transaction of its own. Safe for concurrent use.</summary>
internal sealed class EventPublisher(IRedisStore store) : IEventPublisher
{
    public Task PublishAsync<T>(
        T message,
        PublishOptions? options = null,
        CancellationToken cancellationToken = default)
        where T : class
    {
        TransactionOptions? transaction = null;
        if (options is not null)
        {
            transaction = new TransactionOptions
            {
                Durability = options.Durability,
                IsRepeatable = options.IsRepeatable,
            };
        }

        return store.WriteAsync(
            tx => tx.Publish(message, options?.Headers, options?.EventId),
            transaction,
            cancellationToken);
    }

    public Task ScheduleAsync<T>(
        T message,
        TimeSpan delay,
        string? key = null,
        CancellationToken cancellationToken = default)
        where T : class
        => store.WriteAsync(tx => tx.Schedule(message, delay, key), null, cancellationToken);

    public Task ScheduleAsync<T>(
        T message,
        DateTimeOffset dueAt,
        string? key = null,
        CancellationToken cancellationToken = default)
        where T : class
        => store.WriteAsync(tx => tx.Schedule(message, dueAt, key), null, cancellationToken);

    public Task CancelScheduledAsync<T>(string key, CancellationToken cancellationToken = default)
        where T : class
        => store.WriteAsync(tx => tx.CancelScheduled<T>(key), null, cancellationToken);
}
