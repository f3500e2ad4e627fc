using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Encodes the commits of one call as the keys and arguments of <c>commit.lua</c>.</summary>
/// <remarks>Redis decodes MessagePack in C, which is faster than a script can walk over single arguments.</remarks>
internal sealed class CommitEncoder
{
    // One MGET can check many records. It reads whole values instead of versions, so it is used only for small ones.
    private const int MaxPrefetchedBytes = 8 * 1024;
    private const int UsualKeysPerCommit = 5;

    private readonly Dictionary<string, int> _positions;
    private readonly MessagePackWriter _pack;
    private readonly string? _channelPrefix;

    public CommitEncoder(string receipt, List<CommitCall> calls, string? channelPrefix)
    {
        _positions = new(2 + (UsualKeysPerCommit * calls.Count));
        _pack = new MessagePackWriter(checked((int)calls.Sum(static call => call.Bytes)) + 1);
        _channelPrefix = channelPrefix;

        AddKey(receipt);
        calls.ForEach(AddSmallRecords);
        Arguments.Add(_positions.Count);
        calls.ForEach(AddClaims);
        Arguments.Add(_positions.Count);
        calls.ForEach(AddLocks);
        Arguments.Add(_positions.Count);
        Arguments.Add(channelPrefix + StreamKeys.ChannelOf(""));
        foreach (var call in calls)
        {
            var start = _pack.Written.Length;
            WriteConditions(call);
            WriteChanges(call.Commit);
            Arguments.Add(_pack.Written[start..]);
        }

        // While a slot moves, Redis refuses a missing key, even one that the script has just emptied. This key never exists, so Redis
        // refuses the whole call instead of a command in the middle of a commit.
        if (calls.Exists(static call => call.Commit.HasChanges))
        {
            AddKey($"{receipt}:missing");
        }

        Keys = new RedisKey[_positions.Count];
        foreach (var (key, position) in _positions)
        {
            Keys[position - 1] = key;
        }
    }

    public RedisKey[] Keys { get; }

    /// <summary>Gets the arguments that follow those of the receipt.</summary>
    public List<RedisValue> Arguments { get; } = [];

    private static long ToMilliseconds(TimeSpan time) => (long)Math.Ceiling(time.TotalMilliseconds);

    /// <summary>Adds a key unless the call already has it. Returns its position, starting at 1.</summary>
    private int AddKey(string key) => _positions.TryAdd(key, _positions.Count + 1) ? _positions.Count : _positions[key];

    private void AddSmallRecords(CommitCall call)
    {
        var commit = call.Commit;
        foreach (var address in commit.Reads.Keys)
        {
            if (address is string key && commit.ReadBytes <= MaxPrefetchedBytes && commit.Records.Contains(key))
            {
                AddKey(key);
            }
        }
    }

    private void AddClaims(CommitCall call)
    {
        foreach (var claim in call.Commit.Claims)
        {
            AddKey(claim.Key);
        }
    }

    private void AddLocks(CommitCall call)
    {
        foreach (var (lease, queue) in call.FreeLocks)
        {
            AddKey(lease);
            AddKey(queue);
        }
    }

    /// <remarks>The checks must keep this order, because the reply contains only their numbers.</remarks>
    private void WriteConditions(CommitCall call)
    {
        var commit = call.Commit;
        var versions = commit.Reads.Count + commit.Claims.Count;
        _pack.BeginArray(call.Leases.Count + versions + call.FreeLocks.Count + commit.KeysWithoutExpiry.Count);
        foreach (var lease in call.Leases)
        {
            Write("holds", [lease.Key], lease.Holder);
        }

        foreach (var (address, version) in commit.Reads)
        {
            WriteCheck(address, version);
        }

        foreach (var claim in commit.Claims)
        {
            Write("unchanged", [claim.Key], claim.Version, claim.Owners.Version);
        }

        foreach (var (lease, queue) in call.FreeLocks)
        {
            Write("free", [lease, queue]);
        }

        foreach (var key in commit.KeysWithoutExpiry)
        {
            Write("persistent", [key]);
        }
    }

    private int WriteCheck(Address address, string version) => address switch
    {
        string key => Write("unchanged", [key], version),
        HashField field => Write("unchanged-field", [field.Key], field.Name, version),
        MarkKey mark => Write("unchanged-mark", [mark.Key, .. mark.Archives], version, mark.Hash),
    };

    private void WriteChanges(Commit commit)
    {
        var header = _pack.BeginArray();
        var count = 0;
        foreach (var claim in commit.Claims)
        {
            count += claim.Write is null ? 0 : WriteValue(claim.Write);
        }

        foreach (var write in commit.Writes.Values)
        {
            count += WriteValue(write);
        }

        foreach (var change in commit.Changes)
        {
            count += WriteChange(change);
        }

        _pack.EndArray(header, count);
    }

    /// <returns>The number of operations, as for each method below.</returns>
    private int WriteChange(Change change) => change switch
    {
        Change.Write write => WriteValue(write),
        Change.Append append => WriteWithFields("XADD", append.Key, "*", append.Fields),
        Change.Move move => Write("RENAME", [move.Key, move.Target]) + WriteExpiry(move.Target, move.TimeToLive),
        Change.Schedule timer => WriteTimer(timer),
        Change.Unschedule timer => WriteCancellation(timer),
        Change.Index { Score: { } score } index => Write("ZADD", [index.Key], score, index.Id),
        Change.Index index => Write("ZREM", [index.Key], index.Id),
        Change.Broadcast broadcast => Write("PUBLISH", [], _channelPrefix + broadcast.Key, broadcast.Payload),
        Change.Expire expiry => WriteExpiry(expiry.Key, expiry.TimeToLive),
    };

    private int WriteValue(Change.Write write)
    {
        if (write.Stored.Value is null)
        {
            return write.Address is HashField deleted ? Write("HDEL", [deleted.Key], deleted.Name) : Write("DEL", [write.Key]);
        }

        if (write.Address is HashField changed)
        {
            Begin("HSET", [changed.Key], arguments: 2);
            _pack.WriteStrings(changed.Name);
            WriteStored(write.Stored);
            return 1;
        }

        if (write.KeepsTimeToLive)
        {
            return WriteSet(write.Key, write.Stored, "KEEPTTL");
        }

        if (write.TimeToLive is { } time)
        {
            return WriteSet(write.Key, write.Stored, "PX", ToMilliseconds(time));
        }

        return WriteSet(write.Key, write.Stored);
    }

    private int WriteSet(string key, StoredValue stored, params ReadOnlySpan<RedisValue> options)
    {
        Begin("SET", [key], 1 + options.Length);
        WriteStored(stored);
        _pack.WriteStrings(options);
        return 1;
    }

    private int WriteTimer(Change.Schedule timer)
    {
        var schedule = StreamKeys.ScheduleOf(timer.Key);
        var due = timer.Delay is { } delay ? ToMilliseconds(delay) : timer.DueAt.ToUnixTimeMilliseconds();
        return Write("due", [schedule[0]!], timer.Timer, due, timer.Delay is not null, timer.Key)
            + WriteWithFields("timer", schedule[1]!, timer.Timer, timer.Fields);
    }

    private int WriteCancellation(Change.Unschedule timer)
    {
        var schedule = StreamKeys.ScheduleOf(timer.Key);
        return Write("ZREM", [schedule[0]!], timer.Timer) + Write("HDEL", [schedule[1]!], timer.Timer);
    }

    private int WriteExpiry(string key, TimeSpan timeToLive) => Write("PEXPIRE", [key], ToMilliseconds(timeToLive));

    private int WriteWithFields(string name, string key, string id, RedisValue[] fields)
    {
        Begin(name, [key], 1 + fields.Length);
        _pack.WriteStrings(id);
        _pack.WriteStrings(fields);
        return 1;
    }

    private int Write(string name, ReadOnlySpan<string> keys, params ReadOnlySpan<RedisValue> arguments)
    {
        Begin(name, keys, arguments.Length);
        _pack.WriteStrings(arguments);
        return 1;
    }

    /// <summary>Writes the name and the keys of an operation. Its arguments must follow.</summary>
    private void Begin(string name, ReadOnlySpan<string> keys, int arguments)
    {
        _pack.BeginArray(1 + keys.Length + arguments);
        _pack.WriteStrings(name);
        foreach (var key in keys)
        {
            _pack.WriteNumber(AddKey(key));
        }
    }

    private void WriteStored(StoredValue stored)
    {
        var value = stored.Value!.Value;
        _pack.BeginString(stored.Version.Length + 1 + value.Length);
        _pack.WritePart(stored.Version);
        _pack.WritePart(" ");
        _pack.WritePart(value);
    }
}
