using System.Text;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A condition or a change in <c>commit.lua</c>.</summary>
internal readonly record struct CommitOperation(string Name, string[] Keys, RedisValue[] Arguments);

/// <summary>Translates one commit into the operations of <c>commit.lua</c>, and receives its result.</summary>
internal sealed class CommitCall
{
    private const int BytesPerArgument = 16;
    private const int MaxPrefetchedBytes = 8 * 1024;

    private readonly string? _channelPrefix;

    public CommitCall(Commit commit, List<QueuedLease> leases, string? channelPrefix)
    {
        Commit = commit;
        _channelPrefix = channelPrefix;

        // The checks must keep this order, because the reply contains only their numbers.
        foreach (var lease in leases)
        {
            AddCondition("holds", [lease.Key], lease.Holder);
        }

        foreach (var (key, version) in commit.Reads)
        {
            AddCheck(key, version);
        }

        foreach (var name in commit.FreeLocks)
        {
            var keys = LeaseKeys.Of(name);
            string[] lockKeys = [keys.Lease!, keys.Queue!];
            AddCondition("free", lockKeys);
            Locks.AddRange(lockKeys);
        }

        foreach (var key in commit.KeysWithoutExpiry)
        {
            AddCondition("persistent", [key]);
        }

        foreach (var change in commit.Writes.Values.Concat(commit.Changes))
        {
            Add(change);
        }
    }

    public Commit Commit { get; }

    public List<CommitOperation> Conditions { get; } = [];

    public List<CommitOperation> Changes { get; } = [];

    /// <summary>Gets the keys of the checked records that the script may read together with those of other commits.</summary>
    public List<string> SmallRecords { get; } = [];

    /// <summary>Gets the keys of the locks that must be free, and of their queues.</summary>
    public List<string> Locks { get; } = [];

    /// <summary>Gets the approximate size of the keys and arguments.</summary>
    public long Bytes { get; private set; }

    // Callers continue on the thread pool, so that they cannot delay each other.
    public TaskCompletionSource<string> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void AddCondition(string name, string[] keys, params RedisValue[] arguments)
        => AddTo(Conditions, new CommitOperation(name, keys, arguments));

    private void Add(string name, string? key, params RedisValue[] arguments)
        => AddTo(Changes, new CommitOperation(name, key is null ? [] : [key], arguments));

    private void AddTo(List<CommitOperation> operations, CommitOperation operation)
    {
        operations.Add(operation);
        Bytes += operation.Keys is [var key, ..] ? key.Length : 0;
        foreach (var argument in operation.Arguments)
        {
            Bytes += BytesPerArgument + argument.Length();
        }
    }

    private static long ToMilliseconds(TimeSpan time) => (long)Math.Ceiling(time.TotalMilliseconds);

    private void AddCheck(string key, string version)
    {
        if (HashField.Parse(key) is { } field)
        {
            AddCondition("unchanged-field", [field.Key], field.Name, version);
        }
        else if (MarkKey.Parse(key) is { } mark)
        {
            AddCondition("unchanged-mark", [mark.Key, .. mark.Archives], version, mark.Hash);
        }
        else
        {
            AddCondition("unchanged", [key], version);
        }

        // One MGET can check many records. It reads whole values instead of versions, so it is used only for small ones.
        if (Commit.ReadBytes <= MaxPrefetchedBytes && Commit.Records.Contains(key))
        {
            SmallRecords.Add(key);
        }
    }

    private void AddDeletion(string address)
    {
        if (HashField.Parse(address) is { } field)
        {
            Add("HDEL", field.Key, field.Name);
        }
        else
        {
            Add("DEL", address);
        }
    }

    private void AddWrite(Change.Write write)
    {
        if (write.Stored.Value is not { } value)
        {
            AddDeletion(write.Key);
            return;
        }

        byte[] text = [.. Encoding.ASCII.GetBytes(write.Stored.Version), (byte)' ', .. value.Span];
        if (HashField.Parse(write.Key) is { } field)
        {
            Add("HSET", field.Key, field.Name, text);
        }
        else if (write.KeepsTimeToLive)
        {
            Add("SET", write.Key, text, "KEEPTTL");
        }
        else if (write.TimeToLive is { } time)
        {
            var key = MarkKey.Parse(write.Key)?.Key ?? write.Key;
            Add("SET", key, text, "PX", ToMilliseconds(time));
        }
        else
        {
            Add("SET", write.Key, text);
        }
    }

    private void Add(Change change)
    {
        switch (change)
        {
            case Change.Write write:
                AddWrite(write);
                break;
            case Change.Append append:
                Add("XADD", append.Key, ["*", .. append.Fields]);
                break;
            case Change.Move move:
                AddTo(Changes, new CommitOperation("RENAME", [move.Key, move.Target], []));
                Add("PEXPIRE", move.Target, ToMilliseconds(move.TimeToLive));
                break;
            case Change.Schedule timer:
                AddTimer(timer);
                break;
            case Change.Unschedule timer:
                var schedule = StreamKeys.ScheduleOf(timer.Key);
                Add("ZREM", schedule[0]!, timer.Timer);
                Add("HDEL", schedule[1]!, timer.Timer);
                break;
            case Change.Index { Score: { } score } index:
                Add("ZADD", index.Key, score, index.Id);
                break;
            case Change.Index index:
                Add("ZREM", index.Key, index.Id);
                break;
            case Change.Broadcast broadcast:
                Add("PUBLISH", key: null, _channelPrefix + broadcast.Key, broadcast.Payload);
                break;
            case Change.Expire expiry:
                Add("PEXPIRE", change.Key, ToMilliseconds(expiry.TimeToLive));
                break;
            default:
                throw new NotSupportedException($"The change {change.GetType().Name} is not supported on Redis.");
        }
    }

    private void AddTimer(Change.Schedule timer)
    {
        var schedule = StreamKeys.ScheduleOf(timer.Key);
        var due = timer.Delay is { } delay ? ToMilliseconds(delay) : timer.DueAt.ToUnixTimeMilliseconds();
        Add("due", schedule[0]!, timer.Timer, due, timer.Delay is not null, timer.Key);
        Add("timer", schedule[1]!, [timer.Timer, .. timer.Fields]);
    }
}
