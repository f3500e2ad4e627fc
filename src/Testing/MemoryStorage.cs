using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Testing;

/// <summary>Reads and commits for the transactions of one host. All logic above <see cref="IStorage"/> is that of production.</summary>
internal sealed class MemoryStorage(MemoryState state, RecordTypes records, EventTypes events, RedisCoordinationOptions options) : IStorage
{
    public Task<StoredValue> ReadAsync(string key, CancellationToken cancellationToken)
        => state.CallAsync(() => state.ValueOf(key), cancellationToken);

    public Task<TimeSpan?> TimeToLiveAsync(string key)
        => state.CallAsync(() => state.Records.GetValueOrDefault(key).ExpiresAt - state.Now, CancellationToken.None);

    public async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        var isReplyLost = false;
        if (commit.Leases.Count == 0)
        {
            // Concurrent callers interleave, but commits under a lock keep their order.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
        var outcome = state.Change(() =>
        {
            var result = Check(commit);
            if (result.IsApplied)
            {
                state.Publishers.Add(events);
                commit.Writes.Values.Concat(commit.Changes).ToList().ForEach(Apply);
                isReplyLost = state.RepliesToLose.Find(type => Changes(commit, type)) is { } type && state.RepliesToLose.Remove(type);
            }
            return result;
        });
        return isReplyLost ? throw new RedisOutcomeUnknownException(new TimeoutException("The test has called LoseNextReply.")) : outcome;
    }

    public Task<IndexEntry[]> ListAsync(string key, IndexEntry? after, int count, bool descending, CancellationToken cancellationToken)
        => state.CallAsync(() =>
        {
            var entries = (state.Indexes.GetValueOrDefault(key) ?? []).Select(entry => new IndexEntry(entry.Value, entry.Key))
                .Where(entry => after is null || IndexEntry.Order.Compare(entry, after) * (descending ? -1 : 1) > 0);
            return (descending ? entries.OrderDescending(IndexEntry.Order) : entries.Order(IndexEntry.Order)).Take(count).ToArray();
        }, cancellationToken);

    public IAsyncEnumerable<string[]> ScanAsync(string prefix, CancellationToken cancellationToken)
        => state.Read(() => state.Records.Keys.Where(key => key.StartsWith(prefix, StringComparison.Ordinal)).ToList())
            .Chunk(200).ToAsyncEnumerable();

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
    {
        state.Change(() => state.EnsureLayout(layout, store));
        return default;
    }

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
        => new(options.Durability ?? Durability.Memory);

    public string? KeyOf(ILease lease)
        => ((lease as ScopedLease)?.Lease ?? lease) is MemoryLease own && own.Kind == LeaseKind.Plain && own.State == state
            ? own.Key : null;

    private CommitOutcome Check(Commit commit)
    {
        if (commit.Leases.Find(lease => !lease.IsHeld) is { } lost)
        {
            return new([], lost);
        }
        return state.RunTransactionsTwice && commit.IsFirstRun ? new([nameof(state.RunTransactionsTwice)]) : new(
        [
            .. commit.Reads.Where(read => state.ValueOf(read.Key).Version != read.Value).Select(read => read.Key),
            .. commit.Shapes.Where(check => HasOtherShape(check.Key, check.Value)).Select(check => check.Key),
            .. commit.FreeLocks.Where(name => state.Leases.Of(LeaseKeys.Of(name).Lease!).Any()),
            .. commit.AbsentWithLock.Where(check => state.ValueOf(check.Value).Value is not null).Select(check => check.Key),
        ]);
    }

    private bool HasOtherShape(string key, string shape)
        => StoredRecord.Parse(key, state.ValueOf(key).Value) is { } stored && stored.Shape != shape;

    private bool Changes(Commit commit, Type type)
        => (records.Find(type) is { } record
                && commit.Writes.Keys.Any(key => key.StartsWith($"{record.Name}:{{", StringComparison.Ordinal)))
            || (events.Find(type) is { } known && commit.Changes.Select(c => (c as Change.Append)?.Fields ?? (c as Change.Schedule)?.Fields)
                .Any(fields => fields is not null && StreamFields.Find(Pairs(fields), StreamFields.RawEventType) == known.Name));

    private void Apply(Change change)
    {
        switch (change)
        {
            case Change.Write { Stored.Value: null }:
                state.Records.Remove(change.Key);
                state.Hashes.Remove(change.Key);
                break;
            case Change.Write write when HashField.Parse(write.Key) is { } field:
                state.Set(field, write.Stored);
                break;
            case Change.Expire expiry:
                state.Expire(expiry.Key, expiry.TimeToLive);
                break;
            case Change.Write { KeepsTimeToLive: true } write when state.ValueOf(write.Key).Value is not null:
                state.Records[write.Key] = (write.Stored, state.Records[write.Key].ExpiresAt);
                break;
            case Change.Write write:
                var expires = write.TimeToLive < DateTimeOffset.MaxValue - state.Now;
                state.Records[write.Key] = (write.Stored, expires ? state.Now + write.TimeToLive : null);
                break;
            case Change.Append append:
                StreamOf(append).Append(append.Key, Pairs(append.Fields));
                break;
            case Change.Schedule timer:
                StreamOf(timer).Schedule(timer.Timer, state.Now + timer.Delay ?? timer.DueAt, timer.Key, Pairs(timer.Fields));
                break;
            case Change.Unschedule timer:
                StreamOf(timer).Unschedule(timer.Timer);
                break;
            case Change.Index { Score: { } score } index:
                state.Indexes.TryAdd(index.Key, []);
                state.Indexes[index.Key][index.Id] = score;
                break;
            case Change.Index index:
                state.Indexes.GetValueOrDefault(index.Key)?.Remove(index.Id);
                break;
            case Change.Send send:
                state.Subscriptions.ForEach(subscription => subscription.Offer(send.Channel, send.Payload));
                break;
            default:
                throw new NotSupportedException($"The change {change.GetType().Name} is not supported in memory.");
        }
    }

    private StoredStream StreamOf(Change change)
    {
        // An outbox can relay the events of a stream that this host does not know.
        var known = events.Streams.FirstOrDefault(stream => stream.Parts.Any(part => part.Key == change.Key));
        return state.StreamOf(known?.Name ?? change.Key.Split(":{")[0]);
    }

    private static NameValueEntry[] Pairs(RedisValue[] fields) => [.. fields.Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]))];
}
