using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.InteropServices;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Writes the part of MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md) that scripts need.</summary>
/// <remarks>The decoder in Redis lacks the binary type, so all bytes are sent as strings.</remarks>
internal sealed class MessagePackWriter(int capacity)
{
    private static readonly Format s_number = new(Short: 0x00, MaxShort: 127, Long: 0xce);
    private static readonly Format s_array = new(Short: 0x90, MaxShort: 15, Long: 0xdd);
    private static readonly Format s_string = new(Short: 0xa0, MaxShort: 31, Long: 0xdb);

    private readonly ArrayBufferWriter<byte> _buffer = new(capacity);

    public ReadOnlyMemory<byte> Written => _buffer.WrittenMemory;

    public void WriteNumber(int number) => Write(s_number, number);

    public void BeginArray(int count) => Write(s_array, count);

    /// <summary>Begins an array whose length is not known yet. Returns the position for <see cref="EndArray"/>.</summary>
    public int BeginArray()
    {
        BeginArray(int.MaxValue);
        return _buffer.WrittenCount - sizeof(int);
    }

    public void EndArray(int position, int count)
        => BinaryPrimitives.WriteInt32BigEndian(MemoryMarshal.AsMemory(Written).Span[position..], count);

    /// <summary>Writes the length of a string, whose parts follow with <see cref="WritePart"/>.</summary>
    public void BeginString(int bytes) => Write(s_string, bytes);

    public void WritePart(RedisValue value) => _buffer.Advance(value.CopyTo(_buffer.GetSpan(value.GetByteCount())));

    public void WriteStrings(params ReadOnlySpan<RedisValue> values)
    {
        foreach (var value in values)
        {
            BeginString(value.GetByteCount());
            WritePart(value);
        }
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
