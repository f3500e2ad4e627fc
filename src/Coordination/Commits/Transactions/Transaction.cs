using System.Diagnostics;
using System.Globalization;
using System.Text;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One run of a transaction's function: what it has read, and what it wants to change.</summary>
/// <param name="store">The store.</param>
/// <param name="commit">The object that collects the reads and changes.</param>
/// <param name="cache">The source of the values.</param>
internal sealed partial class Transaction(RedisStore store, Commit commit, ReadCache cache) : IRawTransaction
{
    private readonly Lock _lock = new();
    private readonly FunctionScope _scope = new();
    private List<Func<Task>>? _deferred;
    private List<Activity>? _spans;
    private string? _firstKey;
    private string _partitionRemedy
        = "Add their types to one Partition(...) and use the same partition key, or use two transactions.";

    // The keys of the records that the function has read without their unknown properties.
    private HashSet<string>? _partlyRead;

    public RedisStore Store => store;

    public Commit Commit => commit;

    public string? Partition { get; private set; }

    /// <summary>Gets the partitions of the types that the changes concern.</summary>
    public List<PartitionLayout> Layouts { get; } = [];

    /// <summary>Gets the last <c>Set</c> or <c>Delete</c> of each record, by key.</summary>
    public Dictionary<string, RecordWrite> RecordWrites { get; } = new(StringComparer.Ordinal);

    public bool HasChanges => commit.HasChanges || _deferred is not null;

    /// <summary>Makes this the transaction of the calling method and of everything that it calls.</summary>
    public void Begin() => _scope.Enter();

    public async Task<T?> GetAsync<T>(string id)
        where T : class
    {
        var type = store.Records.Of<T>();
        var key = type.KeyOf(id);
        lock (_lock)
        {
            Enter(key);
            commit.Records.Add(key);
        }

        var value = await ReadAsync(key).ConfigureAwait(false);
        await store.Storage.EnsureAsync(type.Layout, store: false, CancellationToken.None).ConfigureAwait(false);
        var stored = await ReplayIfNeededAsync(type, id, StoredRecord.Parse(key, value)).ConfigureAwait(false);
        var record = type.Read<T>(key, stored);
        if (stored is not null && type.HasUnknownProperties(stored))
        {
            lock (_lock)
            {
                _partlyRead ??= [];
                _partlyRead.Add(key);
            }
        }

        return record;
    }

    public void Set<T>(string id, T value, TimeSpan? timeToLive = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(value);
        if (timeToLive is { } time && time != Timeout.InfiniteTimeSpan)
        {
            ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(time, TimeSpan.Zero, nameof(timeToLive));
        }

        var type = store.Records.Of<T>();
        if (type.Options.Fold is not null)
        {
            throw new InvalidOperationException(
                $"A '{type.Name}' is the fold of its events, so only AppendAsync may change it.");
        }

        WriteRecord(new RecordWrite(type, id, type.Serialize(value), timeToLive));
    }

    public void Delete<T>(string id)
        where T : class
    {
        var type = store.Records.Of<T>();
        WriteRecord(new RecordWrite(type, id, Json: null, Timeout.InfiniteTimeSpan));
    }

    /// <summary>Rewrites a record with the version and indexes that this instance declares, unless it is up to date.</summary>
    public async Task MigrateAsync(RecordType type, string id)
    {
        var key = type.KeyOf(id);
        var earlier = await ReadRecordAsync(type, key).ConfigureAwait(false);
        if (earlier is null || type.IsCurrent(earlier))
        {
            return;
        }

        var current = await ReplayIfNeededAsync(type, id, earlier).ConfigureAwait(false);
        var json = type.Serialize(type.Read(key, current!));
        long eventCount = 0;
        if (type.Options.Fold is not null)
        {
            eventCount = CountEvents(key, earlier);
        }
        else if (earlier.Version == type.Options.Version)
        {
            // Only the indexes change, so a service that does not declare the folds can keep the history.
            eventCount = Memberships.Of(earlier).Version;
        }

        WriteRecord(new RecordWrite(type, id, json, TimeToLive: null) { HistoryVersion = eventCount });
    }

    public void Publish<T>(T message, IReadOnlyDictionary<string, string>? headers = null, string? eventId = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        if (eventId is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(eventId);
        }

        PublishEntry(EventTypeOf(message), message, headers, eventId);
    }

    public void Schedule<T>(
        T message,
        TimeSpan delay,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null)
        where T : class
    {
        var now = store.Clock.GetUtcNow();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(delay, DateTimeOffset.MaxValue - now);
        ArgumentOutOfRangeException.ThrowIfEqual(delay, Timeout.InfiniteTimeSpan);
        if (delay < TimeSpan.Zero)
        {
            delay = TimeSpan.Zero;
        }

        Schedule(EventTypeOf(message), message, now + delay, delay, key, headers);
    }

    public void Schedule<T>(
        T message,
        DateTimeOffset dueAt,
        string? key = null,
        IReadOnlyDictionary<string, string>? headers = null)
        where T : class
        => Schedule(EventTypeOf(message), message, dueAt, null, key, headers);

    public void CancelScheduled<T>(string key)
        where T : class
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        CancelScheduled(store.Events.Of(typeof(T)), key);
    }

    public void CancelScheduled(EventType type, string key)
        => Add(new Change.Unschedule(type.PartOf(key).Key, $"{type.Name}:{key}"), type.Stream.Layout);

    public void Send<T>(T message)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        var type = store.Channels.Of(typeof(T));
        var (payload, span) = type.Prepare(message, Activity.Current);
        Keep(span);
        lock (_lock)
        {
            // Every node of a cluster can send to a channel that is not sharded.
            Enter(type.IsSharded ? type.Channel.ToString() : null);
            commit.Changes.Add(new Change.Send(type, payload));
        }
    }

    public void Use(string key, string? remedy = null)
    {
        lock (_lock)
        {
            _partitionRemedy = remedy ?? _partitionRemedy;
            Enter(key);
        }
    }

    /// <summary>
    /// Defers a change until the transaction's function has returned. This lets a synchronous method make a change that depends
    /// on a value in Redis.
    /// </summary>
    public void Defer(string key, Func<Task> changeAsync)
    {
        lock (_lock)
        {
            Enter(key);
            _deferred ??= [];
            _deferred.Add(changeAsync);
        }

        Prefetch(key);
    }

    public void Assume(string key, StoredValue value)
    {
        if (commit.IsFirstRun && cache.Find(key) is null)
        {
            commit.MayHaveUncommittedReads = true;
            cache.Set(key, value);
        }
    }

    public void Prefetch(string key) => _ = cache.GetAsync(key).Observed();

    public void Expire(string key, TimeSpan timeToLive) => Add(new Change.Expire(key, timeToLive), layout: null);

    public void Index(string key, string member, double? score)
        => Add(new Change.Index(key, member, score), layout: null);

    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(string key)
    {
        lock (_lock)
        {
            if (commit.Writes.TryGetValue(key, out var own))
            {
                return own.Stored.Value;
            }
        }

        return await ReadStoredAsync(key).ConfigureAwait(false);
    }

    /// <summary>Returns the value that a key had before this transaction.</summary>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadStoredAsync(string key)
    {
        var stored = await cache.GetAsync(key).ConfigureAwait(false);
        lock (_lock)
        {
            ThrowIfClosed();
            commit.Reads[key] = stored.Version;
        }

        return stored.Value;
    }

    public void Write(string key, byte[]? value, TimeSpan? timeToLive)
    {
        var version = Random.Shared.NextInt64().ToString("x16", CultureInfo.InvariantCulture);
        lock (_lock)
        {
            Enter(key);
            var stored = value is null ? StoredValue.Missing : new(version, value);
            commit.Writes[key] = new Change.Write(key, stored, timeToLive);
        }
    }

    /// <summary>
    /// Throws if a lease is lost, or if a later holder has run a transaction in this partition. Used for leases that
    /// the commit script cannot check.
    /// </summary>
    /// <remarks>
    /// A transaction that only reads also raises the fence. Otherwise, a delayed commit of the former holder could
    /// change the records after the new holder has read them.
    /// </remarks>
    /// <exception cref="LeaseLostException">The lease is lost.</exception>
    public async Task FenceAsync(ILease lease)
    {
        var family = ILeaseHandle.FamilyOf(lease);
        var key = string.Create(
            CultureInfo.InvariantCulture,
            $"{LeaseKeys.FencePrefixOf(lease.Resource)}:{family}:{lease.Permit}:{Partition}");
        var stored = await ReadAsync(key).ConfigureAwait(false);
        var seen = stored is { } text ? long.Parse(text.Span, CultureInfo.InvariantCulture) : 0;
        if (seen > lease.FencingToken || !lease.IsHeld)
        {
            throw lease.ReportFenceRejection();
        }

        // Writing the same token again would make the concurrent transactions of one holder conflict.
        if (seen == lease.FencingToken)
        {
            return;
        }

        // The fence must not make a full Redis reject a transaction that only reads or deletes.
        commit.MayExceedMemory = commit.EvenIfFull;

        // Lease names can contain ids, so these keys must expire. No holder is paused for a month.
        var token = lease.FencingToken.ToString(CultureInfo.InvariantCulture);
        Write(key, Encoding.UTF8.GetBytes(token), TimeSpan.FromDays(30));
    }

    /// <summary>Combines each written record with the stored one. Call this after the function has returned.</summary>
    /// <exception cref="InvalidDataException">A write would lose a part of the stored record.</exception>
    public async ValueTask CompleteRecordsAsync()
    {
        foreach (var changeAsync in _deferred ?? [])
        {
            await changeAsync().ConfigureAwait(false);
        }

        KeyValuePair<string, RecordWrite>[] writes;
        lock (_lock)
        {
            writes = [.. RecordWrites];
        }

        foreach (var (key, write) in writes)
        {
            ThrowIfMoved(key, write, writes);
            if (commit.IsFirstRun && !write.Type.Options.HasMemberships && cache.Find(key) is null)
            {
                // Skip the read: a record with the same StoredRecord.Shape has no unknown properties to keep. Any other
                // shape causes a conflict, and the next run reads the record.
                commit.Shapes[key] = write.Type.Shape;
                continue;
            }

            Prefetch(key);
        }

        foreach (var (key, write) in writes)
        {
            if (commit.Shapes.ContainsKey(key))
            {
                await CheckCatalogAsync(write).ConfigureAwait(false);
                continue;
            }

            var earlier = await ReadEarlierAsync(key).ConfigureAwait(false);
            var memberships = await UpdateMembershipsAsync(key, write, earlier).ConfigureAwait(false);

            // WriteRecord has already stored the value, but without unknown properties and memberships.
            var hasOtherShape = earlier is not null && earlier.Shape != write.Type.Shape;
            if (hasOtherShape || memberships.Length > 0)
            {
                StoreRecord(key, write, earlier, memberships);
            }
        }

        await ClaimUniqueValuesAsync().ConfigureAwait(false);
    }

    public void DiscardChanges()
    {
        lock (_lock)
        {
            RecordWrites.Clear();
            _claims = null;
            _deferred = null;
            commit.Shapes.Clear();
            commit.AbsentWithLock.Clear();
            commit.Writes.Clear();
            commit.Changes.Clear();
            Layouts.Clear();
        }

        EndSpans(isSent: false);
    }

    /// <summary>Rejects all further calls.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _scope.Close();
        }
    }

    /// <summary>Ends the spans of the events and messages. If they were not sent, the spans are not exported.</summary>
    public void EndSpans(bool isSent, Exception? failure = null)
    {
        foreach (var span in Interlocked.Exchange(ref _spans, null) ?? [])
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

    /// <summary>Publishes an event, and returns the fields of its entry.</summary>
    public RedisValue[] PublishEntry(
        EventType type,
        object message,
        IReadOnlyDictionary<string, string>? headers = null,
        string? eventId = null)
    {
        var part = type.PartOf(type.PartitionKeyOf(message));
        var fields = Encode(type, part, message, eventId ?? NewId(), store.Clock.GetUtcNow(), headers);
        Add(new Change.Append(part.Key, fields), type.Stream.Layout);
        return fields;
    }

    public void Schedule(
        EventType type,
        object message,
        DateTimeOffset dueAt,
        TimeSpan? delay,
        string? key,
        IReadOnlyDictionary<string, string>? headers = null)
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
        var fields = Encode(type, part, message, eventId, dueAt, headers);
        Add(new Change.Schedule(part.Key, $"{type.Name}:{key ?? eventId}", fields, dueAt, delay), type.Stream.Layout);
    }

    private EventType EventTypeOf(object message)
    {
        ArgumentNullException.ThrowIfNull(message);
        return store.Events.Of(message.GetType());
    }

    private RedisValue[] Encode(
        EventType type,
        StreamPart part,
        object message,
        string eventId,
        DateTimeOffset at,
        IReadOnlyDictionary<string, string>? headers)
    {
        type.Stream.IsOwned = true;
        var span = StreamTelemetry.StartSend(part, eventId);
        Keep(span);

        // If nothing listens to the spans of this library, the event carries the caller's trace context.
        return type.Encode(message, eventId, at, headers, span ?? Activity.Current);
    }

    private void Keep(Activity? span)
    {
        if (span is null)
        {
            return;
        }

        lock (_lock)
        {
            _spans ??= [];
            _spans.Add(span);
        }
    }

    private void WriteRecord(RecordWrite write)
    {
        var key = write.Type.KeyOf(write.Id);
        if (write.Json is not null)
        {
            write.Type.IsWriter = true;
        }

        lock (_lock)
        {
            if (RecordWrites.TryGetValue(key, out var before))
            {
                write = write with
                {
                    TimeToLive = write.TimeToLive ?? before.TimeToLive,
                    IsReplacement = before.IsReplacement || before.Json is null,
                };
            }

            StoreRecord(key, write, earlier: null, memberships: "");
            RecordWrites[key] = write;
            commit.Records.Add(key);
            Layouts.Add(write.Type.Layout);
        }
    }

    /// <summary>Refuses to delete a record with unknown properties if the function may have copied it to another id.</summary>
    private void ThrowIfMoved(string key, RecordWrite write, KeyValuePair<string, RecordWrite>[] writes)
    {
        if (write.Json is not null || _partlyRead?.Contains(key) != true)
        {
            return;
        }

        foreach (var other in writes)
        {
            if (other.Value.Type == write.Type && other.Value.Json is not null)
            {
                throw new InvalidDataException(
                    $"Nothing was written. The transaction may move '{key}' to '{other.Key}', "
                    + "which would lose properties that this code does not know. Upgrade this instance.");
            }
        }
    }

    /// <summary>Returns the record that a key had before this transaction; null if there was none.</summary>
    private async ValueTask<StoredRecord?> ReadEarlierAsync(string key)
    {
        var value = await ReadStoredAsync(key).ConfigureAwait(false);
        return StoredRecord.Parse(key, value);
    }

    private void StoreRecord(string key, RecordWrite write, StoredRecord? earlier, string memberships)
    {
        var value = write.Type.Encode(write, earlier, memberships);
        lock (_lock)
        {
            Write(key, value, write.TimeToLive == Timeout.InfiniteTimeSpan ? null : write.TimeToLive);
            commit.Writes[key] = commit.Writes[key] with { KeepsTimeToLive = write.TimeToLive is null };
        }
    }

    public void Add(Change change, PartitionLayout? layout)
    {
        lock (_lock)
        {
            Enter(change.Key);
            commit.Changes.Add(change);
            if (layout is not null)
            {
                Layouts.Add(layout);
            }
        }
    }

    /// <summary>Checks that the transaction may use a key.</summary>
    /// <param name="key">The key; null for an operation that fits every partition.</param>
    private void Enter(string? key)
    {
        ThrowIfClosed();
        if (key is null)
        {
            return;
        }

        if (Partition is null)
        {
            Partition = HashTag.Of(key);
            commit.Partition = Partition;
            _firstKey = key;
        }
        else if (HashTag.Of(key) != Partition)
        {
            throw new PartitionException(
                $"A transaction must stay in one partition, but it uses '{_firstKey}' and '{key}'. {_partitionRemedy}");
        }
    }

    private void ThrowIfClosed()
    {
        if (_scope.IsClosed)
        {
            throw new InvalidOperationException(
                "The transaction has ended. Use it only inside its function, and await every read there.");
        }
    }
}
