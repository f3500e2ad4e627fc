using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>
/// Reads and commits for the transactions of one host. All logic above <see cref="IStorage"/> is that of production.
/// </summary>
internal sealed class MemoryStorage(
    MemoryState state,
    RecordTypes records,
    EventTypes events,
    RedisCoordinationOptions options)
    : IStorage
{
    public Task<StoredValue> ReadAsync(Address address, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => state.ValueOf(address), cancellationToken);
    }

    public async Task<StoredValue?> TryReadAsync(string key, int maxBytes, CancellationToken cancellationToken)
    {
        var stored = await ReadAsync(key, cancellationToken).ConfigureAwait(false);
        return stored.Value?.Length > maxBytes ? null : stored;
    }

    public Task<StoredValue[]> ReadFieldsAsync(string key, FieldRequest request, CancellationToken cancellationToken)
    {
        return state.CallAsync(Read, cancellationToken);

        StoredValue[] Read()
        {
            var stamps = request.Stamps.Select(ValueOf).Select(WithoutContent);
            List<StoredValue> values = [];
            long bytes = 0;
            foreach (var stored in request.Numbers.Select(ValueOf))
            {
                bytes += stored.Value?.Length ?? 0;
                if (bytes > request.MaxBytes && values.Count >= request.MinValues)
                {
                    break;
                }

                values.Add(stored);
            }

            return [.. stamps, .. values];
        }

        StoredValue ValueOf(long number) => state.ValueOf(RecordHistory.AddressIn(key, number));

        static StoredValue WithoutContent(StoredValue stored)
            => stored.Value is null ? stored : stored with { Value = ReadOnlyMemory<byte>.Empty };
    }

    public Task<long> CountFieldsAsync(string key, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => (long)(state.Hashes.GetValueOrDefault(key)?.Count ?? 0), cancellationToken);
    }

    public async Task<bool> HasAnyAsync(IEnumerable<MarkKey> marks, CancellationToken cancellationToken)
    {
        var stored = await Task.WhenAll(marks.Select(mark => ReadAsync(mark, cancellationToken))).ConfigureAwait(false);
        return Array.Exists(stored, mark => mark.Value is not null);
    }

    public Task<TimeSpan?> TimeToLiveAsync(string key)
    {
        return state.CallAsync(
            () => state.Records.GetValueOrDefault(key).ExpiresAt - state.Now,
            CancellationToken.None);
    }

    public Task<DateTimeOffset> ReadTimeAsync(string key, CancellationToken cancellationToken)
    {
        // Redis has the time of an entry in whole milliseconds.
        return state.CallAsync(() => DateTimeOffset.FromUnixTimeMilliseconds(state.Now.ToUnixTimeMilliseconds()), cancellationToken);
    }

    public async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (commit.Leases.Count == 0)
        {
            // Concurrent callers interleave, but commits under a lock keep their order.
            await state.Yield();
        }

        var isReplyLost = false;
        var outcome = state.Change(() =>
        {
            var result = Check(commit);
            if (result.IsApplied)
            {
                Apply(commit);
                isReplyLost = TryLoseReply(commit) || TryFailAttempt(commit);
            }

            return result;
        });

        if (isReplyLost)
        {
            throw new RedisOutcomeUnknownException(
                new TimeoutException("The test has called LoseNextReply, or has set FailAfterEachWrite."));
        }

        return outcome;
    }

    public Task<long> CountAsync(string key, ScoreRange range, IReadOnlySet<string> exceptIds, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => state.Indexes.GetValueOrDefault(key)?.Count(range, exceptIds) ?? 0, cancellationToken);
    }

    public Task<IndexEntry[]> ListAsync(
        string key,
        ScoreRange range,
        IndexEntry? after,
        int count,
        bool descending,
        CancellationToken cancellationToken)
    {
        return state.CallAsync(List, cancellationToken);

        IndexEntry[] List() => state.Indexes.GetValueOrDefault(key)?.List(range, after, count, descending) ?? [];
    }

    public Task<Page<string>> ScanAsync(PartitionLayout layout, string? cursor, int count, CancellationToken cancellationToken)
    {
        const int KeysPerPage = 20;
        var prefix = layout.Name + ":{";
        var start = string.CompareOrdinal(cursor, prefix) > 0 ? cursor! : prefix;
        var keys = state.Read(() => state.RecordKeys
            .After(start)
            .TakeWhile(key => key.StartsWith(prefix, StringComparison.Ordinal))
            .Take(KeysPerPage)
            .ToList());
        return Task.FromResult(new Page<string>(keys, keys.LastOrDefault()));
    }

    public Task<string> IdentifyServersAsync(PartitionLayout layout, CancellationToken cancellationToken)
    {
        return Task.FromResult("memory");
    }

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
    {
        state.Change(() => state.EnsureLayout(layout, store));
        return default;
    }

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
    {
        return new(options.Durability ?? Durability.Memory);
    }

    public bool IsOwnOutage(Exception failure) => RedisFailure.IsOutageOf(failure, isOwnOrigin: _ => false);

    public string? KeyOf(ILease lease)
    {
        var inner = lease is ScopedLease scoped ? scoped.Lease : lease;
        if (inner is MemoryLease memory && memory.Kind == LeaseKind.Plain && memory.State == state)
        {
            return memory.Key;
        }

        return null;
    }

    private static NameValueEntry[] ToPairs(RedisValue[] fields)
    {
        return fields
            .Chunk(2)
            .Select(pair => new NameValueEntry(pair[0], pair[1]))
            .ToArray();
    }

    private static bool IsEventOfType(Change change, EventType type)
    {
        var fields = change switch
        {
            Change.Append append => append.Fields,
            Change.Schedule timer => timer.Fields,
            _ => null,
        };
        return fields is not null && StreamFields.Find(ToPairs(fields), StreamFields.RawEventType) == type.Name;
    }

    private CommitOutcome Check(Commit commit)
    {
        if (commit.Leases.Find(lease => !lease.IsHeld) is { } lost)
        {
            return new CommitOutcome.LostLease(lost);
        }

        if (state.Settings.RunTransactionsTwice && commit.IsFirstRun)
        {
            return new CommitOutcome.Conflict([nameof(state.Settings.RunTransactionsTwice)]);
        }

        List<Address> conflicts = [.. FindConflicts(commit)];
        if (conflicts.Count > 0)
        {
            return new CommitOutcome.Conflict(conflicts);
        }

        var expiring = commit.KeysWithoutExpiry.Find(key => state.Records.GetValueOrDefault(key).ExpiresAt is not null);
        return expiring is null ? CommitOutcome.Applied : new CommitOutcome.ExpiringKey(expiring);
    }

    private IEnumerable<Address> FindConflicts(Commit commit)
    {
        foreach (var (key, version) in commit.Reads)
        {
            if (state.ValueOf(key).Version != version)
            {
                yield return key;
            }
        }

        foreach (var claim in commit.Claims)
        {
            var version = state.ValueOf(claim.Key).Version;
            if (version != claim.Version && version != claim.Owners.Version)
            {
                yield return claim.Key;
            }
        }

        foreach (var name in commit.FreeLocks)
        {
            if (state.Leases.Of(LeaseKeys.Of(name).Lease!).Any())
            {
                yield return name;
            }
        }
    }

    /// <summary>
    /// Returns true, once, if the test has called <c>LoseNextReply</c> for a type that a commit changes.
    /// </summary>
    private bool TryLoseReply(Commit commit)
    {
        var type = state.RepliesToLose.Find(type => WritesRecord(commit, type) || PublishesEvent(commit, type));
        return type is not null && state.RepliesToLose.Remove(type);
    }

    private bool TryFailAttempt(Commit commit)
    {
        var isWriteOfAttempt = commit is { HasChanges: true, Kind: not CommitKind.System } && UnitOfWork.Of(commit.Kind) is not null;
        return state.Settings.FailAfterEachWrite && isWriteOfAttempt && RunningWork.Current?.TryFailWrite() == true;
    }

    private bool WritesRecord(Commit commit, Type type)
    {
        if (records.Find(type) is not { } record)
        {
            return false;
        }

        var prefix = $"{record.Name}:{{";
        return commit.Writes.Keys.Any(address => address is string key && key.StartsWith(prefix, StringComparison.Ordinal));
    }

    private bool PublishesEvent(Commit commit, Type type)
    {
        if (events.Find(type) is not { } eventType)
        {
            return false;
        }

        return commit.Changes.Any(change => IsEventOfType(change, eventType));
    }

    private void Apply(Commit commit)
    {
        state.Publishers.Add(events);
        var claims = commit.Claims.Select(claim => claim.Write).OfType<Change>();
        foreach (var change in claims.Concat(commit.Writes.Values).Concat(commit.Changes))
        {
            EffectOf(change).Invoke();
        }
    }

    private Action EffectOf(Change change) => change switch
    {
        Change.Write { Stored.Value: null } write => () => Delete(write.Address),
        Change.Write write => () => Store(write),
        Change.Expire expiry => () => state.Expire(expiry.Key, expiry.TimeToLive),
        Change.Move move => () => Move(move),
        Change.Append append => () => StreamOf(append).Append(append.Key, ToPairs(append.Fields)),
        Change.Schedule timer => () => Schedule(timer),
        Change.Unschedule timer => () => StreamOf(timer).Timers.Remove(timer.Timer),
        Change.Index { Score: { } score } index => () => state.Indexes.GetOrAdd(index.Key, () => new StoredIndex()).Set(index.Id, score),
        Change.Index index => () => state.Indexes.GetValueOrDefault(index.Key)?.Remove(index.Id),
        Change.Broadcast broadcast => () => state.Broadcast(broadcast.Channel, broadcast.Payload),
    };

    private void Delete(Address address)
    {
        if (address is HashField field)
        {
            state.Remove(field);
            return;
        }

        var key = address.Key;
        state.Records.Remove(key);
        state.RecordKeys.Remove(key);
        state.Hashes.Remove(key);
        state.Indexes.Remove(key);
    }

    private void Store(Change.Write write)
    {
        if (write.Address is HashField field)
        {
            state.Set(field, write.Stored);
            return;
        }

        if (write.KeepsTimeToLive && state.ValueOf(write.Key).Value is not null)
        {
            state.Records[write.Key] = (write.Stored, state.Records[write.Key].ExpiresAt);
            return;
        }

        var expires = write.TimeToLive < DateTimeOffset.MaxValue - state.Now;
        state.Records[write.Key] = (write.Stored, expires ? state.Now + write.TimeToLive : null);
        state.RecordKeys.Add(write.Key);
    }

    private void Move(Change.Move move)
    {
        state.Hashes[move.Target] = state.Hashes[move.Key];
        state.Hashes.Remove(move.Key);
        state.ExpiringHashes.Enqueue(move.Target, state.Now + move.TimeToLive);
    }

    private void Schedule(Change.Schedule timer)
    {
        var dueAt = state.Now + timer.Delay ?? timer.DueAt;
        StreamOf(timer).Timers.Set(new StoredTimer(timer.Timer, dueAt, timer.Key, ToPairs(timer.Fields)));
    }

    private StoredStream StreamOf(Change change)
    {
        // An outbox can relay the events of a stream that this host does not know.
        var known = events.Streams.FirstOrDefault(stream => stream.Parts.Any(part => part.Key == change.Key));
        var stored = state.StreamOf(known?.Name ?? change.Key.Split(":{")[0]);

        // No maintenance runs in memory, so the required groups are created just before an event is stored.
        known?.RequiredGroups.ForEach(group => stored.CreateGroup(group, StartPosition.Beginning));
        return stored;
    }
}
