using System.Globalization;
using System.Text;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Stores each record as a Redis string: its version, a space, and a <see cref="StoredRecord"/>.</summary>
internal sealed class RedisStorage(RedisDeployment deployment, DurableWriter writer, DefaultDurability defaults)
    : IStorage
{
    private const int HeaderLength = StoredValue.VersionLength + 1;

    private static readonly RedisScript s_listScript = RedisScript
        .Load<RedisStorage>("list-index", repeatable: true)
        .ForAnyRegion();

    private readonly ReadSender _reads = new(deployment);
    private readonly CommitSender _commits = new(deployment, writer, defaults);

    public async Task<StoredValue> ReadAsync(string key, CancellationToken cancellationToken)
    {
        var text = (byte[]?)await _reads.GetAsync(key, cancellationToken).AsReadAsync().ConfigureAwait(false);
        if (text is null)
        {
            return StoredValue.Missing;
        }

        if (!HasHeader(text))
        {
            var name = HashField.Parse(key)?.Key ?? key;
            throw new InvalidDataException(
                $"The key '{name}' does not contain a record of this library. Rename or delete it with redis-cli.");
        }

        var version = Encoding.ASCII.GetString(text, 0, StoredValue.VersionLength);
        return new StoredValue(version, text.AsMemory(HeaderLength));
    }

    public async Task<long> CountAsync(string key, double maxScore, CancellationToken cancellationToken)
    {
        var counting = deployment.RunAsync(
            key,
            database => database.SortedSetLengthAsync(key, max: maxScore, flags: CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken);
        return await counting.AsReadAsync().ConfigureAwait(false);
    }

    public async Task<TimeSpan?> TimeToLiveAsync(string key)
    {
        var reading = deployment.RunAsync(
            key,
            database => database.KeyTimeToLiveAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            CancellationToken.None);
        return await reading.AsReadAsync().ConfigureAwait(false);
    }

    public async Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (await NeedsNoCheckAsync(commit).ConfigureAwait(false))
        {
            return CommitOutcome.Applied;
        }

        var leases = commit.Leases.ConvertAll(lease => LeaseQueue.QueuedLease.Of(lease, deployment)!);
        var refusals = await _commits.SendAsync(Encode(commit, leases)).ConfigureAwait(false);

        // The receipt now rejects any earlier attempt that is still on its way.
        foreach (var lease in leases)
        {
            lease.EndWrite();
        }

        if (refusals.Length == 0)
        {
            return CommitOutcome.Applied;
        }

        var failed = Array.ConvertAll(
            refusals.Split(' '),
            number => int.Parse(number, CultureInfo.InvariantCulture) - 1);
        if (failed[0] < leases.Count)
        {
            leases[failed[0]].Lose();
            return new CommitOutcome([], commit.Leases[failed[0]]);
        }

        string[] checkedNames = [.. commit.Reads.Keys, .. commit.FreeLocks, .. commit.Shapes.Keys];
        return new CommitOutcome(Array.ConvertAll(failed, check => checkedNames[check - leases.Count]));
    }

    public async Task<IndexEntry[]> ListAsync(
        string key,
        IndexEntry? after,
        int count,
        bool descending,
        CancellationToken cancellationToken)
    {
        RedisValue[] arguments = after is null ? [count, descending] : [count, descending, after.Score, after.Id];
        var reply = await deployment.EvaluateAsync(s_listScript, [key], arguments, cancellationToken)
            .AsReadAsync()
            .ConfigureAwait(false);

        var idsAndScores = (RedisValue[])reply!;
        return [.. idsAndScores.Chunk(2).Select(entry => new IndexEntry((double)entry[1], entry[0]!))];
    }

    public Task<Page<string>> ScanAsync(PartitionLayout layout, string? cursor, CancellationToken cancellationToken)
        => new KeyScan(deployment, layout).ReadPageAsync(cursor, cancellationToken).AsReadAsync();

    public Task<string> IdentifyServersAsync(PartitionLayout layout, CancellationToken cancellationToken)
        => new KeyScan(deployment, layout).IdentifyServersAsync(cancellationToken).AsReadAsync();

    public ValueTask EnsureAsync(PartitionLayout layout, bool store, CancellationToken cancellationToken)
        => layout.EnsureAsync(deployment, store, cancellationToken);

    public ValueTask<Durability> DefaultDurabilityAsync(CancellationToken cancellationToken)
        => defaults.ForAsync(HashTag.Default, cancellationToken);

    public string? KeyOf(ILease lease) => LeaseQueue.QueuedLease.Of(lease, deployment)?.Key;

    private static bool HasHeader(byte[] text)
        => text.Length >= HeaderLength
            && text[StoredValue.VersionLength] == ' '
            && Ascii.IsValid(text.AsSpan(0, HeaderLength));

    private static long ToMilliseconds(TimeSpan time) => (long)Math.Ceiling(time.TotalMilliseconds);

    private static void AddWrite(CommitCall call, Change.Write write)
    {
        if (write.Stored.Value is not { } value)
        {
            call.Add("DEL", write.Key);
            return;
        }

        byte[] text = [.. Encoding.ASCII.GetBytes(write.Stored.Version), (byte)' ', .. value.Span];
        if (HashField.Parse(write.Key) is { } field)
        {
            call.Add("HSET", field.Key, field.Name, text);
        }
        else if (write.KeepsTimeToLive)
        {
            call.Add("SET", write.Key, text, "KEEPTTL");
        }
        else if (write.TimeToLive is { } time)
        {
            call.Add("SET", write.Key, text, "PX", ToMilliseconds(time));
        }
        else
        {
            call.Add("SET", write.Key, text);
        }
    }

    private async ValueTask<bool> NeedsNoCheckAsync(Commit commit)
    {
        var hasLocks = commit.Leases.Count + commit.FreeLocks.Count > 0;
        if (commit.HasChanges || hasLocks || commit.Reads.Count > 1 || commit.MayHaveUncommittedReads)
        {
            return false;
        }

        if (commit.Reads.Count == 0)
        {
            return true;
        }

        // A single read is consistent by itself, but the replicas may not have its value yet.
        var durability = commit.Durability
            ?? await defaults.ForAsync(commit.Partition, CancellationToken.None).ConfigureAwait(false);
        return durability == Durability.Memory;
    }

    private CommitCall Encode(Commit commit, List<LeaseQueue.QueuedLease> leases)
    {
        var call = new CommitCall(commit);

        // The checks come first and in this order, because the reply contains only their numbers.
        foreach (var lease in leases)
        {
            // The server rejects any holder that does not match the lease.
            call.Add("holds", lease.Key, lease.TryBeginWrite() ?? "lost");
        }

        foreach (var (key, version) in commit.Reads)
        {
            if (HashField.Parse(key) is { } field)
            {
                call.Add("unchanged-field", field.Key, field.Name, version);
                continue;
            }

            call.Add("unchanged", key, version);
        }

        foreach (var name in commit.FreeLocks)
        {
            var keys = LeaseKeys.Of(name);
            var absent = commit.AbsentWithLock.GetValueOrDefault(name);
            call.Add("free", keys.Lease);
            call.Keys.AddRange(keys.Queue, absent is null ? keys.Queue : absent);
        }

        foreach (var (key, shape) in commit.Shapes)
        {
            call.Add("shaped", key, shape);
        }

        foreach (var change in commit.Writes.Values.Concat(commit.Changes))
        {
            Add(call, change);
        }

        return call;
    }

    private void Add(CommitCall call, Change change)
    {
        switch (change)
        {
            case Change.Write write:
                AddWrite(call, write);
                break;
            case Change.Append append:
                AddEvent(call, append);
                break;
            case Change.Schedule timer:
                AddTimer(call, timer);
                break;
            case Change.Unschedule timer:
                var schedule = StreamKeys.ScheduleOf(timer.Key);
                call.Add("ZREM", schedule[0]!, timer.Timer);
                call.Add("HDEL", schedule[1]!, timer.Timer);
                break;
            case Change.Index { Score: { } score } index:
                call.Add("ZADD", index.Key, score, index.Id);
                break;
            case Change.Index index:
                call.Add("ZREM", index.Key, index.Id);
                break;
            case Change.Send send:
                var command = send.Channel.IsSharded ? "SPUBLISH" : "PUBLISH";
                call.Add(command, key: null, deployment.ChannelPrefix + send.Key, send.Payload);
                break;
            case Change.Expire expiry:
                call.Add("PEXPIRE", change.Key, ToMilliseconds(expiry.TimeToLive));
                break;
            default:
                throw new NotSupportedException($"The change {change.GetType().Name} is not supported on Redis.");
        }
    }

    private void AddEvent(CommitCall call, Change.Append append)
    {
        call.Add("XADD", append.Key, ["*", .. append.Fields]);
        call.Add("wake", key: null, ChannelOf(append.Key));
    }

    private void AddTimer(CommitCall call, Change.Schedule timer)
    {
        var schedule = StreamKeys.ScheduleOf(timer.Key);
        var due = timer.Delay is { } delay ? ToMilliseconds(delay) : timer.DueAt.ToUnixTimeMilliseconds();
        call.Add("due", schedule[0]!, timer.Timer, due, timer.Delay is not null, ChannelOf(timer.Key));
        call.Add("timer", schedule[1]!, [timer.Timer, .. timer.Fields]);
    }

    private string ChannelOf(string stream) => deployment.ChannelPrefix + StreamKeys.ChannelOf(stream);
}
