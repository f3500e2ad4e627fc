using AspireRedis.Coordination.Common;
using AspireRedis.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.Coordination;

/// <summary>Adds events and timers to the outbox of a <see cref="DbContext"/>. See docs/guides/sql.md.</summary>
/// <remarks>
/// <c>SaveChanges</c> stores them like any other entity, and they reach Redis if and only if their transaction commits.
/// No method calls Redis or the database. Like the context, they are not safe for concurrent use.
/// </remarks>
public static class OutboxExtensions
{
    /// <summary>
    /// Adds an event to the outbox. Events with the same ordering key are published in the order of their commits.
    /// </summary>
    /// <param name="database">The context.</param>
    /// <param name="message">The event. It is serialized at once.</param>
    /// <param name="headers">The values for <see cref="EventContext.Headers"/>; null if there are none.</param>
    /// <param name="eventId">The id of the event; null for a new UUID.</param>
    /// <param name="isRepeatable">
    /// true if each attempt of a handler, a job, a step or an idempotent request may make this call again. Otherwise, such
    /// code may make it only in a final commit on this context.
    /// </param>
    /// <exception cref="ArgumentException">A key or the id is invalid.</exception>
    /// <exception cref="InvalidOperationException">
    /// The context has no outbox, or still has the events of a failed <c>SaveChanges</c> or a rollback. Or the calling
    /// code can run again, but <paramref name="isRepeatable"/> is false.
    /// </exception>
    public static void Publish<T>(
        this DbContext database,
        T message,
        IReadOnlyDictionary<string, string>? headers = null,
        string? eventId = null,
        bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.Publish(message, headers, eventId), isRepeatable, message);

    /// <summary>Adds a timer that publishes an event at a given time.</summary>
    /// <param name="database">The context.</param>
    /// <param name="message">The event. It is serialized at once.</param>
    /// <param name="dueAt">The time when the event is due.</param>
    /// <param name="key">The key by which the timer can be replaced or cancelled; null if it needs none.</param>
    /// <param name="headers">The values for <see cref="EventContext.Headers"/>; null if there are none.</param>
    /// <param name="isRepeatable">true if each attempt may make this call again; see <see cref="Publish"/>.</param>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void Schedule<T>(
        this DbContext database,
        T message,
        DateTimeOffset dueAt,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null,
        bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.Schedule(message, dueAt, key, headers), isRepeatable);

    /// <summary>
    /// Adds a timer that publishes an event after a delay, measured from now on this instance's clock.
    /// </summary>
    /// <param name="database">The context.</param>
    /// <param name="message">The event. It is serialized at once.</param>
    /// <param name="delay">The time until the event is due.</param>
    /// <param name="key">The key by which the timer can be replaced or cancelled; null if it needs none.</param>
    /// <param name="headers">The values for <see cref="EventContext.Headers"/>; null if there are none.</param>
    /// <param name="isRepeatable">true if each attempt may make this call again; see <see cref="Publish"/>.</param>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void Schedule<T>(
        this DbContext database,
        T message,
        TimeSpan delay,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null,
        bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.Schedule(message, delay, key, headers), isRepeatable);

    /// <summary>
    /// Cancels a timer if the SQL transaction commits. The timer can still fire until the cancellation reaches Redis.
    /// </summary>
    /// <param name="database">The context.</param>
    /// <param name="key">The key of the timer.</param>
    /// <param name="isRepeatable">true if each attempt may make this call again; see <see cref="Publish"/>.</param>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void CancelScheduled<T>(this DbContext database, string key, bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.CancelScheduled<T>(key), isRepeatable);

    /// <inheritdoc cref="Schedule{T}(DbContext, T, DateTimeOffset, string?, IReadOnlyDictionary{string, string}?, bool)"/>
    public static void Schedule<T>(
        this DbContext database,
        T message,
        DateTimeOffset dueAt,
        RecordId key,
        IReadOnlyDictionary<string, string>? headers = null,
        bool isRepeatable = false)
        where T : class
        => database.Schedule(message, dueAt, key.Text ?? throw new ArgumentNullException(nameof(key)), headers, isRepeatable);

    /// <inheritdoc cref="Schedule{T}(DbContext, T, TimeSpan, string?, IReadOnlyDictionary{string, string}?, bool)"/>
    public static void Schedule<T>(
        this DbContext database,
        T message,
        TimeSpan delay,
        RecordId key,
        IReadOnlyDictionary<string, string>? headers = null,
        bool isRepeatable = false)
        where T : class
        => database.Schedule(message, delay, key.Text ?? throw new ArgumentNullException(nameof(key)), headers, isRepeatable);

    /// <inheritdoc cref="CancelScheduled{T}(DbContext, string, bool)"/>
    public static void CancelScheduled<T>(this DbContext database, RecordId key, bool isRepeatable = false)
        where T : class
        => database.CancelScheduled<T>(key.Text, isRepeatable);

    /// <summary>Starts a saga if the SQL transaction commits; see <see cref="SagaExtensions.Start"/>.</summary>
    /// <remarks>If the id is in use, the start becomes a dead letter of the saga's stream, unless it is repeatable.</remarks>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void Start<T>(this DbContext database, RecordId id, T state, bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.SendStart(id.Text, state), isRepeatable, sagaId: id.Text);

    /// <summary>Signals a saga if the SQL transaction commits; see <see cref="SagaExtensions.Signal"/>.</summary>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void Signal<T>(
        this DbContext database,
        RecordId id,
        object signal,
        string? signalId = null,
        bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.Signal<T>(id, signal, signalId), isRepeatable, sagaId: id.Text);

    /// <summary>Cancels a saga if the SQL transaction commits; see <see cref="SagaExtensions.Cancel"/>.</summary>
    /// <inheritdoc cref="Publish" path="/exception"/>
    public static void Cancel<T>(this DbContext database, RecordId id, string reason, bool isRepeatable = false)
        where T : class
        => Add(database, tx => tx.Cancel<T>(id, reason), isRepeatable, sagaId: id.Text);

    private static void Add(
        DbContext database,
        Action<IRedisTransaction> write,
        bool isRepeatable,
        object? published = null,
        string? sagaId = null)
    {
        var events = PendingEvents.Of(database);
        var isDeclared = isRepeatable || SqlCommit.Includes(database);
        if (!isDeclared && SqlCommit.RunningContext is { } committing && committing != database)
        {
            throw Misuse.Create(
                $"The event was added to a {database.GetType().Name}, but the final commit saves another context, a "
                + $"{committing.GetType().Name}. Publish on the context that you pass to CommitAsync. "
                + "Each context needs an event bus of its own.");
        }

        if (UnitOfWork.Current is not null && !isDeclared)
        {
            throw Misuse.Create(
                "This code can run again, and would then publish twice. Publish inside the final commit, CommitAsync(database, ...). "
                + "If the event may be published in each attempt, pass isRepeatable: true and a fixed eventId.");
        }

        events.Add(events.Outbox.CreateRow(write, published, sagaId, isRepeatable));
    }
}
