using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One run of a transaction's function. It turns the application's calls into changes of Redis keys.</summary>
/// <remarks>Events, timers and messages are encoded at once. Records wait in <see cref="Records"/> until the function returns.</remarks>
internal sealed class Transaction : KeyTransaction, IRedisTransaction
{
    private readonly List<Func<Task>> _deferred = [];
    private readonly ConcurrentStack<Activity> _spans = new();

    // Each append waits for the previous one, so the last one fails if any has failed.
    private Task _lastAppend = Task.CompletedTask;

    public Transaction(RedisStore store, Commit commit, ReadCache cache)
        : base(commit, cache)
    {
        Store = store;
        Input = new TransactionInput(this);
        Records = new TransactionRecords(this);
        Indexes = new TransactionIndexes(this);
        Watched = new WatchedObjects(this);
        Names = new TransactionNames(this);
    }

    public RedisStore Store { get; }

    /// <summary>Gets the attempt whose rules apply to the transaction; null if there is none.</summary>
    public UnitOfWork? Work { get; init; }

    public TransactionInput Input { get; }

    public TransactionRecords Records { get; }

    public TransactionIndexes Indexes { get; }

    public WatchedObjects Watched { get; }

    public TransactionNames Names { get; }

    /// <summary>Gets or sets a value indicating whether the function returns a value.</summary>
    public bool HasResult { get; set; } = true;

    /// <summary>Gets the replays that the call has finished before this run, by the key of their record.</summary>
    public IReadOnlyDictionary<string, Replay>? Replays { get; init; }

    public bool HasChanges => Commit.HasChanges || Records.Writes.Count > 0 || _deferred.Count > 0;

    public Task<T?> GetAsync<T>(string id)
        where T : class
        => Records.GetAsync<T>(id, isWatched: true);

    public Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(UniqueIndex<T, TValue> index, TValue value)
        where T : class
        => Indexes.FindAsync(index, value, partitionKey: null);

    public Task<KeyValuePair<string, T>?> FindAsync<T, TValue>(
        UniquePerPartitionKeyIndex<T, TValue> index,
        TValue value,
        RecordId partitionKey)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(partitionKey.Text, nameof(partitionKey));
        return Indexes.FindAsync(index, value, partitionKey.Text);
    }

    public void Set<T>(RecordId id, T value, TimeSpan? timeToLive = null, bool keepTimeToLive = false)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(value);
        if (keepTimeToLive && timeToLive is not null)
        {
            throw new ArgumentException("Pass either a time to live or keepTimeToLive, but not both.", nameof(keepTimeToLive));
        }

        if (timeToLive is { } time && time != Timeout.InfiniteTimeSpan)
        {
            ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(time, TimeSpan.Zero, nameof(timeToLive));
        }

        var type = WritableTypeOf<T>();
        if (type.Options.Fold is not null)
        {
            throw new InvalidOperationException(
                $"A '{type.Name}' is the fold of its events, so only AppendAsync may change it.");
        }

        var json = type.Schema.SerializeChecked(value, out var restored);
        var requiresNoExpiry = timeToLive is null && !keepTimeToLive;
        var write = Records.Write(new RecordWrite(type, id.Text, json, timeToLive)
        {
            Restored = restored,
            RequiresNoExpiry = requiresNoExpiry,
            IsInput = true,
        });
        Watched.Add(value, type, write.Key, write, json);
    }

    public void Delete<T>(string id)
        where T : class
    {
        var type = WritableTypeOf<T>();
        Records.Write(new RecordWrite(type, id, Json: null, Timeout.InfiniteTimeSpan) { IsInput = true });
    }

    public Task<long> AppendAsync<T>(RecordId id, object message, long? expectedVersion)
        where T : class
    {
        lock (Lock)
        {
            var appending = Records.AppendAsync(Store.Records.Of<T>(), id.Text, message, expectedVersion, _lastAppend);
            _lastAppend = appending;
            return appending;
        }
    }

    public Task<long> GetVersionAsync<T>(string id)
        where T : class
        => Records.CountEventsAsync(Store.Records.Of<T>(), id);

    public void Publish<T>(T message, IReadOnlyDictionary<string, string>? headers = null, string? eventId = null)
        where T : class
    {
        if (eventId is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(eventId);
        }

        Input.CheckKey(eventId, "The event id");
        PublishEntry(EventTypeOf(message), message, Input.CollectHeaders(headers), eventId);
    }

    public void Schedule<T>(
        T message,
        TimeSpan delay,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null)
        where T : class
    {
        var now = Store.Clock.GetUtcNow();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(delay, DateTimeOffset.MaxValue - now);
        ArgumentOutOfRangeException.ThrowIfEqual(delay, Timeout.InfiniteTimeSpan);
        if (delay < TimeSpan.Zero)
        {
            delay = TimeSpan.Zero;
        }

        Schedule(TimerTypeOf(message, key), message, now + delay, delay, key, Input.CollectHeaders(headers));
    }

    public void Schedule<T>(
        T message,
        DateTimeOffset dueAt,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null)
        where T : class
        => Schedule(TimerTypeOf(message, key), message, dueAt, null, key, Input.CollectHeaders(headers));

    public void CancelScheduled<T>(string key)
        where T : class
    {
        ArgumentException.ThrowIfNullOrEmpty(key);

        // The key has no limit of its own, because an earlier release may have scheduled a timer with a longer one.
        Input.AddChange(InputLimits.BytesOf(key));
        CancelScheduled(Store.Events.Of(typeof(T)), key);
    }

    public void CancelScheduled(EventType type, string key)
        => Add(new Change.Unschedule(type.PartOf(key).Key, $"{type.Name}:{key}"), type.Stream.Layout);

    public void Broadcast<T>(T message)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        var type = Store.Channels.Of(typeof(T));
        var (payload, span) = type.Prepare(message, Activity.Current);
        AddSpan(span);
        Input.AddChange(payload.Length);
        Add(new Change.Broadcast(type, payload));
    }

    /// <summary>Publishes an event, and returns the fields that a history stores of it.</summary>
    /// <param name="type">The type of the event.</param>
    /// <param name="message">The event.</param>
    /// <param name="headers">The headers; null if there are none.</param>
    /// <param name="eventId">The id of the event; null for a new one.</param>
    /// <param name="historyId">The id of the record whose history gets the event; null if there is none.</param>
    public RedisValue[] PublishEntry(
        EventType type,
        object message,
        IReadOnlyDictionary<string, string>? headers = null,
        string? eventId = null,
        string? historyId = null)
    {
        var part = type.PartOf(type.PartitionKeyOf(message));
        var fields = Encode(type, part, message, eventId ?? NewId(), Store.Clock.GetUtcNow(), headers, isTimer: false);
        CountEvent(type, fields, timerKey: null);
        UseName(NameKind.Event, type.Name, type.Stream.Layout, type.OwnerClass);

        // The history must not get this field, because version 0.4.0 refuses to fold an event with an unknown one.
        var entry = fields;
        if (historyId is not null && type.OrderingKeyOf is null)
        {
            entry = [.. fields, StreamFields.RawHistoryHash, StreamFields.HashOf(historyId)];
        }

        Add(new Change.Append(part.Key, entry), type.Stream.Layout);
        return fields;
    }

    public void Schedule(
        EventType type,
        object message,
        DateTimeOffset dueAt,
        TimeSpan? delay,
        string? key,
        IReadOnlyDictionary<string, string>? headers = null,
        bool isRetry = false)
    {
        var partitionKey = type.PartitionKeyOf(message);
        if (key is not null && !IsValidTimerKey(key, partitionKey))
        {
            throw new ArgumentException(
                $"The key '{key}' is empty, or does not start with the event's partition key. Without that, "
                + "CancelScheduled could not find the timer.",
                nameof(key));
        }

        // Each event gets a new id. Otherwise, handlers would take a later timer with the same key for a duplicate.
        var part = type.PartOf(partitionKey);
        var eventId = NewId();
        var fields = Encode(type, part, message, eventId, dueAt, headers, isTimer: true);
        CountEvent(type, fields, key);
        UseName(NameKind.Event, type.Name, type.Stream.Layout, type.OwnerClass);
        if (key is not null)
        {
            UseName(NameKind.KeyedTimer, type.Name, type.Stream.Layout, type.OwnerClass);
        }

        if (isRetry)
        {
            fields = [.. fields, StreamFields.RawQueuedAsRetry, 1];
        }

        Add(new Change.Schedule(part.Key, $"{type.Name}:{key ?? eventId}", fields, dueAt, delay), type.Stream.Layout);
    }

    /// <summary>Notes that the commit must claim a name. Without a class, the name is shared, and needs no claim.</summary>
    public void UseName(NameKind kind, string name, PartitionLayout layout, string? ownerClass)
    {
        if (ownerClass is not null)
        {
            UseName(new NameUse(kind, name, layout, new NameOwner(Store.Service.Value, ownerClass)));
        }
    }

    /// <summary>Notes that the commit must claim a name.</summary>
    public void UseName(NameUse use)
    {
        lock (Lock)
        {
            if (!Commit.Names.Contains(use))
            {
                Commit.Names.Add(use);
            }
        }
    }

    /// <summary>
    /// Defers a change until the transaction's function has returned. This lets a synchronous method make a change that depends
    /// on a value in Redis.
    /// </summary>
    public void Defer(Address address, Func<Task> changeAsync)
    {
        lock (Lock)
        {
            Use(address.Key);
            _deferred.Add(changeAsync);
        }

        Prefetch(address);
    }

    /// <summary>Adds the changes that depend on stored values to the commit. Call this after the function has returned.</summary>
    public async Task CompleteAsync()
    {
        // Throws if an append has failed or came too late. Otherwise, a function that ignores it would commit its other changes.
        await _lastAppend.ConfigureAwait(false);

        // A deferred change may defer another one.
        for (var i = 0; i < _deferred.Count; i++)
        {
            await _deferred[i]().ConfigureAwait(false);
        }

        // A function that only reads may change an object to compute its result.
        if (HasChanges || !HasResult)
        {
            Watched.ThrowIfChanged();
        }

        RequireServiceName();
        await Names.AddClaimsAsync().ConfigureAwait(false);
        await Records.CompleteAsync().ConfigureAwait(false);
        await Indexes.ClaimUniqueValuesAsync().ConfigureAwait(false);
    }

    /// <summary>Forgets all changes, but not the reads, because the function's result or exception may depend on them.</summary>
    public void DiscardChanges()
    {
        lock (Lock)
        {
            _lastAppend = Task.CompletedTask;
            _deferred.Clear();
            Input.DiscardChanges();
            Records.Writes.Clear();
            Watched.Clear();
            Commit.KeysWithoutExpiry.Clear();
            Commit.Writes.Clear();
            Commit.Changes.Clear();
            Commit.Layouts.Clear();
            Commit.Names.Clear();
            Commit.Claims.Clear();
        }

        EndSpans(isSent: false);
    }

    /// <summary>Ends the spans of the events and messages. If they were not sent, the spans are not exported.</summary>
    public void EndSpans(bool isSent, Exception? failure = null)
    {
        while (_spans.TryPop(out var span))
        {
            if (failure is not null)
            {
                span.Fail(failure);
            }
            else if (!isSent)
            {
                span.IsAllDataRequested = false;
                span.ActivityTraceFlags = ActivityTraceFlags.None;
            }

            span.EndDetached();
        }
    }

    private static string NewId() => Guid.CreateVersion7().ToString();

    private static bool IsValidTimerKey(string key, string? partitionKey)
    {
        if (key.Length == 0)
        {
            return false;
        }

        return partitionKey is null || Partitions.KeyIn(key) == Partitions.KeyIn(partitionKey);
    }

    private void AddSpan(Activity? span)
    {
        if (span is not null)
        {
            _spans.Push(span);
        }
    }

    private RecordType WritableTypeOf<T>()
    {
        var type = Store.Records.Of<T>();
        if (type.Policy.ReadOnlyReason is { } reason)
        {
            throw new InvalidOperationException($"'{type.Name}' {reason}.");
        }

        return type;
    }

    private EventType EventTypeOf(object message)
    {
        ArgumentNullException.ThrowIfNull(message);
        return Store.Events.Of(message.GetType());
    }

    private EventType TimerTypeOf(object message, string? key)
    {
        var type = EventTypeOf(message);
        if (key is not null)
        {
            Input.CheckKey(key, "The timer key");
        }

        return type;
    }

    /// <exception cref="InvalidOperationException">The commit stores data, but the service has no name.</exception>
    private void RequireServiceName()
    {
        var storesData = Records.Writes.Count + Commit.Writes.Count > 0 || Commit.Changes.Exists(change => change is not Change.Broadcast);
        if (storesData && Commit.Kind != CommitKind.System)
        {
            Store.Service.ThrowIfMissing();
        }
    }

    private void CountEvent(EventType type, RedisValue[] fields, string? timerKey)
    {
        if (!type.IsOfLibrary)
        {
            Input.AddChange(StreamFields.BytesOf(fields) + InputLimits.BytesOf(timerKey));
        }
    }

    private RedisValue[] Encode(
        EventType type,
        StreamPart part,
        object message,
        string eventId,
        DateTimeOffset at,
        IReadOnlyDictionary<string, string>? headers,
        bool isTimer)
    {
        Store.Events.NotePublish(type.Stream);
        var span = StreamTelemetry.StartSend(part, eventId);
        AddSpan(span);
        if (isTimer)
        {
            TimerTrace.MarkTimer(span);
        }

        // If nothing listens to the spans of this library, the event carries the caller's trace context.
        var fields = type.Encode(message, eventId, at, headers, span ?? Activity.Current);

        // A class that could not be encoded has stored nothing, so the next release is free to change it.
        Store.Written.AddEvent(type);
        return fields;
    }
}
