using System.Text;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>
/// Reads the lanes of a run's entries, and then the entries. Each has an id, its fields and, after an earlier delivery,
/// its attempts.
/// </summary>
/// <remarks>The format is MessagePack (https://msgpack.org) with only arrays and strings. No field is copied.</remarks>
internal sealed class PackedEntries(byte[] bytes)
{
    private int _position;

    public QueuedEvent[] Read()
    {
        var lanes = new string[ReadLength()];
        for (var i = 0; i < lanes.Length; i++)
        {
            lanes[i] = Encoding.Latin1.GetString(ReadString().Span);
        }

        var events = new QueuedEvent[ReadLength()];
        for (var i = 0; i < events.Length; i++)
        {
            events[i] = ReadEntry(lanes[i]);
        }

        return events;
    }

    private QueuedEvent ReadEntry(string lane)
    {
        var hasAttempts = ReadLength() > 2;
        var id = Encoding.ASCII.GetString(ReadString().Span);
        var fields = new NameValueEntry[ReadLength() / 2];
        for (var i = 0; i < fields.Length; i++)
        {
            fields[i] = new NameValueEntry(ReadString(), ReadString());
        }

        var attempts = hasAttempts ? EntryAttempts.Parse(ReadString().Span) : EntryAttempts.None;
        var isRepeated = hasAttempts || StreamFields.IsRequeued(fields);
        return new QueuedEvent(id, StreamFields.Unpack(fields), lane, attempts, isRepeated);
    }

    private ReadOnlyMemory<byte> ReadString()
    {
        var length = ReadLength();
        _position += length;
        return bytes.AsMemory(_position - length, length);
    }

    /// <summary>Reads the header of an array or a string.</summary>
    private int ReadLength()
    {
        var header = ReadNumber(size: 1);
        return header switch
        {
            >= 0x90 and <= 0x9f => header - 0x90,
            >= 0xa0 and <= 0xbf => header - 0xa0,
            0xd9 => ReadNumber(size: 1),
            0xda or 0xdc => ReadNumber(size: 2),
            0xdb or 0xdd => ReadNumber(size: 4),
            _ => throw new InvalidDataException($"A run contains the unexpected MessagePack type {header}."),
        };
    }

    private int ReadNumber(int size)
    {
        var number = 0;
        for (var end = _position + size; _position < end; _position++)
        {
            number = (number << 8) | bytes[_position];
        }

        return number;
    }
}
