using System.Buffers;
using System.Buffers.Binary;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Encodes the commits of one call as the keys and arguments of <c>commit.lua</c>.</summary>
/// <remarks>
/// Redis decodes MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md) in C, which is faster than a script can walk over
/// single arguments. Its decoder lacks the binary type, so all bytes are sent as strings.
/// </remarks>
internal sealed class CommitEncoder
{
    private static readonly Format s_number = new(Short: 0x00, MaxShort: 127, Long: 0xce);
    private static readonly Format s_array = new(Short: 0x90, MaxShort: 15, Long: 0xdd);
    private static readonly Format s_string = new(Short: 0xa0, MaxShort: 31, Long: 0xdb);

    private readonly Dictionary<string, int> _positions = [];
    private readonly ArrayBufferWriter<byte> _buffer;

    public CommitEncoder(string receipt, List<CommitCall> calls, string? channelPrefix)
    {
        _buffer = new ArrayBufferWriter<byte>(checked((int)calls.Sum(call => call.Bytes)) + 1);
        AddKey(receipt);
        AddKeyRange(calls.SelectMany(call => call.SmallRecords));
        AddKeyRange(calls.SelectMany(call => call.Locks));
        Arguments.Add(channelPrefix + StreamKeys.ChannelOf(""));
        foreach (var call in calls)
        {
            var start = _buffer.WrittenCount;
            Write(call.Conditions);
            Write(call.Changes);
            Arguments.Add(_buffer.WrittenMemory[start..]);
        }

        // While a slot moves, Redis refuses a missing key, even one that the script has just emptied. This key never exists, so Redis
        // refuses the whole call instead of a command in the middle of a commit.
        if (calls.Exists(static call => call.Commit.HasChanges))
        {
            AddKey($"{receipt}:missing");
        }
    }

    public List<RedisKey> Keys { get; } = [];

    /// <summary>Gets the arguments that follow those of the receipt.</summary>
    public List<RedisValue> Arguments { get; } = [];

    private void AddKeyRange(IEnumerable<string> keys)
    {
        foreach (var key in keys)
        {
            AddKey(key);
        }

        Arguments.Add(Keys.Count);
    }

    /// <summary>Adds a key unless the call already has it. Returns its position, starting at 1.</summary>
    private int AddKey(string key)
    {
        if (_positions.TryGetValue(key, out var position))
        {
            return position;
        }

        Keys.Add(key);
        _positions[key] = Keys.Count;
        return Keys.Count;
    }

    private void Write(List<CommitOperation> operations)
    {
        Write(s_array, operations.Count);
        foreach (var (name, keys, arguments) in operations)
        {
            Write(s_array, 1 + keys.Length + arguments.Length);
            WriteString(name);
            foreach (var key in keys)
            {
                Write(s_number, AddKey(key));
            }

            foreach (var argument in arguments)
            {
                WriteString(argument);
            }
        }
    }

    private void WriteString(RedisValue value)
    {
        var length = value.GetByteCount();
        Write(s_string, length);
        _buffer.Advance(value.CopyTo(_buffer.GetSpan(length)));
    }

    private void Write(Format format, int value)
    {
        var bytes = _buffer.GetSpan(1 + sizeof(int));
        if (value <= format.MaxShort)
        {
            bytes[0] = (byte)(format.Short | value);
            _buffer.Advance(1);
            return;
        }

        bytes[0] = format.Long;
        BinaryPrimitives.WriteInt32BigEndian(bytes[1..], value);
        _buffer.Advance(1 + sizeof(int));
    }

    /// <summary>The first byte of a type. In the short form, it also contains the number or the length.</summary>
    private readonly record struct Format(byte Short, int MaxShort, byte Long);
}
