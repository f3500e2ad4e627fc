using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>Reads records and collects changes during one run of a transaction's function.</summary>
/// <remarks>
/// A record is identified by its type and a <see cref="RecordId"/>, and stored as JSON. Values are copied at the call, so call
/// <see cref="Set"/> after the last change of an object. Otherwise, the transaction fails, unless it only reads and returns a result.
/// A transaction can make up to 10,000 changes with 8 MB in all, and a record or an event can have 3 MB. See
/// docs/reference/errors.md for all limits. Each member throws a <see cref="PartitionException"/> if it would use a second
/// partition. Safe for concurrent use, so you can await several reads together.
/// </remarks>
public interface IRedisTransaction
{
    /// <summary>Returns a record, including this transaction's own changes; null if it does not exist.</summary>
    /// <exception cref="InvalidDataException">The stored value is not a <typeparamref name="T"/>.</exception>
    Task<T?> GetAsync<T>(RecordId id)
        where T : class
        => GetAsync<T>(id.Text);

    /// <inheritdoc cref="GetAsync{T}(RecordId)"/>
    // A method whose only parameter is an id also takes a string, so that 'ids.Select(tx.GetAsync<T>)' compiles.
    Task<T?> GetAsync<T>(string id)
        where T : class;

    /// <summary>Creates or replaces a record. Stored properties that this code does not know are kept.</summary>
    /// <remarks>
    /// If the stored record is unreadable or has a newer version, the transaction fails with an <see cref="InvalidDataException"/>.
    /// It also fails if the call changes a property whose value contains unknown properties.
    /// To replace a record completely, call <see cref="Delete{T}(RecordId)"/> first.
    /// </remarks>
    /// <param name="id">The id of the record.</param>
    /// <param name="value">The record.</param>
    /// <param name="timeToLive">
    /// The time after which Redis deletes the record; <see cref="Timeout.InfiniteTimeSpan"/> to remove its expiry. If the record already
    /// expires, pass this or <paramref name="keepTimeToLive"/>. Otherwise, the transaction fails with an
    /// <see cref="InvalidOperationException"/>.
    /// </param>
    /// <param name="keepTimeToLive">true to keep the record's deadline, if it has one.</param>
    /// <exception cref="ArgumentException">The time is not positive, or both it and <paramref name="keepTimeToLive"/> are set.</exception>
    /// <exception cref="InvalidOperationException">JSON cannot restore the type, or its name belongs to another class.</exception>
    [SuppressMessage("Naming", "CA1716", Justification = "The usual term. It is a keyword only in Visual Basic, which can escape it.")]
    void Set<T>(RecordId id, T value, TimeSpan? timeToLive = null, bool keepTimeToLive = false)
        where T : class;

    /// <summary>Deletes a record if it exists.</summary>
    void Delete<T>(RecordId id)
        where T : class
        => Delete<T>(id.Text);

    /// <inheritdoc cref="Delete{T}(RecordId)"/>
    void Delete<T>(string id)
        where T : class;

    /// <summary>Publishes an event. The transaction's events are appended in the order of the calls.</summary>
    /// <param name="message">The event.</param>
    /// <param name="headers">Texts that handlers find in <see cref="EventContext.Headers"/>; null for none.</param>
    /// <param name="eventId">
    /// The id of the event; null for a new UUID. A handler's transactions take effect once for all events with the same type and id.
    /// </param>
    void Publish<T>(T message, IReadOnlyDictionary<string, string>? headers = null, string? eventId = null)
        where T : class;

    /// <summary>Starts a timer that publishes an event after a delay, by the clock of Redis.</summary>
    /// <param name="message">The event. It is published by a running consumer group of its stream.</param>
    /// <param name="delay">The delay. If it is not positive, the event is due immediately.</param>
    /// <param name="key">
    /// The key with which you can replace or cancel the timer; null if you never do. Each event type has its own keys. If the type has
    /// partitions, the key must be the event's partition key, optionally followed by a slash and more text. It can be any
    /// kind of <see cref="RecordId"/>.
    /// </param>
    /// <param name="headers">Texts that handlers find in <see cref="EventContext.Headers"/>; null for none.</param>
    /// <exception cref="InvalidOperationException">
    /// The timer has a key, its event has no configured name, and only other services with other classes have scheduled that name.
    /// </exception>
    void Schedule<T>(T message, TimeSpan delay, string? key = null, IReadOnlyDictionary<string, string>? headers = null)
        where T : class;

    /// <summary>Starts a timer that publishes an event at a given time, by the clock of Redis.</summary>
    /// <param name="dueAt">The time. If it is in the past, the event is due immediately.</param>
    /// <inheritdoc cref="Schedule{T}(T, TimeSpan, string?, IReadOnlyDictionary{string, string}?)"/>
    void Schedule<T>(
        T message,
        DateTimeOffset dueAt,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null)
        where T : class;

    /// <inheritdoc cref="Schedule{T}(T, TimeSpan, string?, IReadOnlyDictionary{string, string}?)"/>
    /// <exception cref="ArgumentNullException">The key was created from null.</exception>
    void Schedule<T>(T message, TimeSpan delay, RecordId key, IReadOnlyDictionary<string, string>? headers = null)
        where T : class
        => Schedule(message, delay, key.Text ?? throw new ArgumentNullException(nameof(key)), headers);

    /// <inheritdoc cref="Schedule{T}(T, DateTimeOffset, string?, IReadOnlyDictionary{string, string}?)"/>
    /// <exception cref="ArgumentNullException">The key was created from null.</exception>
    void Schedule<T>(T message, DateTimeOffset dueAt, RecordId key, IReadOnlyDictionary<string, string>? headers = null)
        where T : class
        => Schedule(message, dueAt, key.Text ?? throw new ArgumentNullException(nameof(key)), headers);

    /// <inheritdoc cref="CancelScheduled{T}(string)"/>
    void CancelScheduled<T>(RecordId key)
        where T : class
        => CancelScheduled<T>(key.Text);

    /// <summary>Cancels a timer. If it has just fired, its event is still delivered, so the handler must check the current state.</summary>
    /// <typeparam name="T">The type of the timer's event.</typeparam>
    /// <param name="key">The key of the timer.</param>
    void CancelScheduled<T>(string key)
        where T : class;

    /// <summary>Broadcasts a message to the current subscribers of its channel when the transaction commits.</summary>
    /// <remarks>The primary sends the message at once. Subscribers can therefore see a change that a failover later loses.</remarks>
    void Broadcast<T>(T message)
        where T : class;

    /// <summary>
    /// Finds a record by its value in a unique index, including this transaction's own changes. Returns the id and the
    /// record; null if there is none.
    /// </summary>
    /// <param name="index">The index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <param name="value">The value.</param>
    /// <exception cref="ArgumentException">The record type does not declare the index, or the value is null.</exception>
    /// <exception cref="InvalidOperationException">The index has not been built yet.</exception>
    Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(UniqueIndex<T, TValue> index, [DisallowNull] TValue value)
        where T : class;

    /// <param name="index">The index; see <see cref="RecordBuilder{T}.Index"/>.</param>
    /// <param name="value">The value.</param>
    /// <param name="partitionKey">The text before the first slash in the record's id, such as a tenant.</param>
    /// <inheritdoc cref="FindAsync{T, TValue}(UniqueIndex{T, TValue}, TValue)"/>
    Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(
        UniquePerPartitionKeyIndex<T, TValue> index,
        [DisallowNull] TValue value,
        RecordId partitionKey)
        where T : class;

    /// <summary>Adds an event to the history of a record, applies it to the record, and publishes it.</summary>
    /// <remarks>
    /// Appends take effect in the order of their calls.
    /// If one fails, the transaction fails too, even if its function catches the exception.
    /// A group handles the events of one history in their order if they are in one stream, and their types declare no other order.
    /// </remarks>
    /// <typeparam name="T">A record type that declares <c>StartsWith</c> and <c>Fold</c>.</typeparam>
    /// <param name="id">The id of the record.</param>
    /// <param name="message">The event.</param>
    /// <param name="expectedVersion">The number of events that the history must have so far; null for any.</param>
    /// <returns>The new version, which is the number of events in the history.</returns>
    /// <exception cref="VersionConflictException">The record has another version.</exception>
    /// <exception cref="InvalidOperationException">The type declares no function that applies this event.</exception>
    Task<long> AppendAsync<T>(RecordId id, object message, long? expectedVersion = null)
        where T : class;

    /// <summary>Returns the number of events in the history of a record; 0 if the record does not exist.</summary>
    /// <exception cref="InvalidOperationException">The type has no history.</exception>
    Task<long> GetVersionAsync<T>(RecordId id)
        where T : class
        => GetVersionAsync<T>(id.Text);

    /// <inheritdoc cref="GetVersionAsync{T}(RecordId)"/>
    Task<long> GetVersionAsync<T>(string id)
        where T : class;
}
