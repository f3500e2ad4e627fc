using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Stores each record as a Redis string: its version, a space, and its JSON. Commits with <c>commit.lua</c>.</summary>
internal sealed class RedisStorage(RedisDeployment deployment, DurableWriter writer, DefaultDurability defaults) : IStorage
{
    private const int HeaderLength = StoredValue.VersionLength + 1;

    private static readonly RedisScript s_commit = RedisScript.Load<RedisStorage>("commit", repeatable: true);
    private static readonly RedisScript s_list = RedisScript.Load<RedisStorage>("list-index", repeatable: true).ForAnyRegion();

    // The receipts that no commit is using. Their number depends on the concurrency, not on the rate of commits.
    private readonly ConcurrentStack<Receipt> _receipts = new();

    // A receipt must outlive the retries of its commit, even if the process is paused between two of them.
    private readonly long _receiptMilliseconds = (long)(writer.RetryTimeout + TimeSpan.FromHours(1)).TotalMilliseconds;

    public async Task<StoredValue> ReadAsync(string key, CancellationToken cancellationToken)
    {
        var field = HashField.Parse(key);
        key = field?.Key ?? key;
        var text = (byte[]?)await deployment.PrimaryOf(key).RunAsync(key, GetAsync, repeatable: true, cancellationToken)
            .AsReadAsync().ConfigureAwait(false);
        return text is null ? StoredValue.Missing
            : text.Length >= HeaderLength && text[StoredValue.VersionLength] == ' ' && Ascii.IsValid(text.AsSpan(0, HeaderLength))
                ? new StoredValue(Encoding.ASCII.GetString(text, 0, StoredValue.VersionLength), text.AsMemory(HeaderLength))
                : throw new InvalidDataException($"The key '{key}' does not contain a record of this library.");

        Task<RedisValue> GetAsync(IDatabase database) => field is { Name: var name }
            ? database.HashGetAsync(key, name, CommandFlags.DemandMaster)
            : database.StringGetAsync(key, CommandFlags.DemandMaster);
    }

    public async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (commit is { HasChanges: false, Reads.Count: 0, Leases.Count: 0 })
        {
            return CommitOutcome.Applied;
        }
        var durability = commit.Durability ?? await defaults.ForAsync(commit.Partition, CancellationToken.None).ConfigureAwait(false);
        var isReadOnly = !commit.HasChanges && durability == Durability.Memory;
        if (isReadOnly && commit is { Reads.Count: 1, Leases.Count: 0 })
        {
            // A single read is consistent by itself.
            return CommitOutcome.Applied;
        }

        var receipt = _receipts.TryPop(out var free) ? free : new Receipt();
        try
        {
            var call = new CommitCall($"commit:{commit.Partition}:{receipt.Id}", isReadOnly ? 0 : ++receipt.Sequence, _receiptMilliseconds);
            return await SendAsync(commit, call, durability).ConfigureAwait(false);
        }
        finally
        {
            _receipts.Push(receipt);
        }
    }

    public async Task<IndexEntry[]> ListAsync(
        string key, IndexEntry? after, int count, bool descending, CancellationToken cancellationToken)
    {
        var reply = (RedisValue[])(await deployment.EvaluateAsync(
            s_list, [key], after is null ? [count, descending] : [count, descending, after.Score, after.Id], cancellationToken)
            .AsReadAsync().ConfigureAwait(false))!;
        return [.. reply.Chunk(2).Select(entry => new IndexEntry((double)entry[1], entry[0]!))];
    }

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
        => layout.EnsureAsync(deployment, store, cancellationToken);

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
        => defaults.ForAsync(HashTag.Default, cancellationToken);

    public string? KeyOf(ILease lease) => LeaseQueue.QueuedLease.Of(lease, deployment)?.Key;

    private static long Milliseconds(TimeSpan time) => (long)Math.Ceiling(time.TotalMilliseconds);

    /// <summary>Makes consumers read fewer entries at a time for a week, because Redis cannot limit a read by its size.</summary>
    private static void ReportSize(CommitCall call, string stream, RedisValue[] fields)
    {
        if (fields.Sum(field => field.Length()) is > ReadSize.LargeEntry and var bytes)
        {
            call.Add("ZADD", StreamKeys.LargestOf(stream), "GT", bytes, "bytes");
            call.Add("PEXPIRE", StreamKeys.LargestOf(stream), Milliseconds(TimeSpan.FromDays(7)));
        }
    }

    private async Task<CommitOutcome> SendAsync(Commit commit, CommitCall call, Durability durability)
    {
        // The checks come first, so that their numbers in the reply are positions in these lists.
        List<ILease> leases = [.. commit.Leases];
        List<string> checkedKeys = [.. commit.Reads.Keys, .. commit.UnlockedWrites];
        var queued = leases.ConvertAll(lease => LeaseQueue.QueuedLease.Of(lease, deployment)!);
        // The server rejects any holder that does not match the lease.
        queued.ForEach(lease => call.Add("holds", lease.Key, lease.TryBeginWrite() ?? "lost"));
        foreach (var (key, version) in commit.Reads)
        {
            if (HashField.Parse(key) is { } field)
            {
                call.Add("unchanged-field", field.Key, field.Name, version);
                continue;
            }
            call.Add("unchanged", key, version);
        }
        foreach (var key in checkedKeys.Skip(commit.Reads.Count))
        {
            call.Add("free", RecordType.LockOf(key));
        }
        if (commit is { IsOfHandler: true, HasChanges: true })
        {
            // A full Redis accepts the other writes after a DEL. Without them, no event could be finished, and so no memory freed.
            call.Add("DEL", $"commit:{commit.Partition}:none");
        }
        foreach (var change in commit.Writes.Values.Concat(commit.Changes))
        {
            Add(call, change);
        }
        foreach (var stream in commit.Changes.Where(c => c is Change.Append { IsPartition: true }).Select(c => c.Key).Distinct())
        {
            call.Add("wake", null, deployment.ChannelPrefix + StreamKeys.ChannelOf(stream));
        }

        string refusals;
        try
        {
            refusals = (string)(await writer.EvaluateAsync(
                s_commit, [.. call.Keys], [.. call.Arguments], durability, CancellationToken.None).ConfigureAwait(false))!;
        }
        catch (NotDurableException e) when ((string?)e.Result is { Length: > 0 } refused)
        {
            refusals = refused;
        }
        // The receipt now rejects any earlier attempt that is still on its way.
        queued.ForEach(static lease => lease.EndWrite());
        if (refusals.Length == 0)
        {
            return CommitOutcome.Applied;
        }
        var failed = Array.ConvertAll(refusals.Split(' '), number => int.Parse(number, CultureInfo.InvariantCulture) - 1);
        if (failed[0] < leases.Count)
        {
            queued[failed[0]].Lose();
            return new CommitOutcome([], leases[failed[0]]);
        }
        return new CommitOutcome(Array.ConvertAll(failed, check => checkedKeys[check - leases.Count]));
    }

    private void Add(CommitCall call, Change change)
    {
        switch (change)
        {
            case Change.Write { Stored.Value: { } value } write:
                byte[] text = [.. Encoding.ASCII.GetBytes(write.Stored.Version), (byte)' ', .. value.Span];
                if (HashField.Parse(write.Key) is { } field)
                {
                    call.Add("HSET", field.Key, field.Name, text);
                    break;
                }
                call.Add("SET", write.Key, write.TimeToLive is { } time ? [text, "PX", Milliseconds(time)] : [text]);
                break;
            case Change.Write:
                call.Add("DEL", change.Key);
                break;
            case Change.Append append:
                call.Add("XADD", append.Key, ["*", .. append.Fields]);
                ReportSize(call, append.Key, append.Fields);
                break;
            case Change.Schedule timer:
                var schedule = StreamKeys.ScheduleOf(timer.Key);
                var due = timer.Delay is { } delay ? Milliseconds(delay) : timer.DueAt.ToUnixTimeMilliseconds();
                call.Add("due", schedule[0]!, timer.Timer, due, timer.Delay is not null,
                    deployment.ChannelPrefix + StreamKeys.ChannelOf(timer.Key));
                call.Add("timer", schedule[1]!, [timer.Timer, .. timer.Fields]);
                ReportSize(call, timer.Key, timer.Fields);
                break;
            case Change.Unschedule timer:
                call.Add("ZREM", StreamKeys.ScheduleOf(timer.Key)[0]!, timer.Timer);
                call.Add("HDEL", StreamKeys.ScheduleOf(timer.Key)[1]!, timer.Timer);
                break;
            case Change.Index { Score: { } score } index:
                call.Add("ZADD", index.Key, score, index.Id);
                break;
            case Change.Index index:
                call.Add("ZREM", index.Key, index.Id);
                break;
            case Change.Send send:
                call.Add(send.Channel.IsSharded ? "SPUBLISH" : "PUBLISH", null, deployment.ChannelPrefix + send.Key, send.Payload);
                break;
            case Change.Expire { TimeToLive: { } period }:
                call.Add("PEXPIRE", change.Key, Milliseconds(period));
                break;
            case Change.Expire:
                call.Add("PERSIST", change.Key);
                break;
            default:
                throw new NotSupportedException($"The change {change.GetType().Name} is not supported on Redis.");
        }
    }

    /// <summary>Identifies a series of commits, of which only one is under way at a time; see <c>commit.lua</c>.</summary>
    private sealed class Receipt
    {
        public string Id { get; } = Guid.NewGuid().ToString("N");

        public long Sequence { get; set; }
    }

    /// <summary>The keys and arguments of <c>commit.lua</c>.</summary>
    private sealed class CommitCall(string receipt, long sequence, long receiptMilliseconds)
    {
        private readonly Dictionary<string, int> _positions = new(StringComparer.Ordinal);

        public List<RedisKey> Keys { get; } = [receipt];

        public List<RedisValue> Arguments { get; } = [sequence, receiptMilliseconds];

        public void Add(string operation, string? key, params ReadOnlySpan<RedisValue> arguments)
        {
            var position = 0;
            if (key is not null && !_positions.TryGetValue(key, out position))
            {
                Keys.Add(key);
                position = _positions[key] = Keys.Count;
            }
            Arguments.AddRange(operation, position, arguments.Length);
            Arguments.AddRange(arguments);
        }
    }
}
