using System.Buffers;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>A JSON writer with its buffer, which each thread reuses. Creating both takes longer than decoding a small event.</summary>
internal sealed class JsonScratch : IDisposable
{
    private const int MaxKeptBytes = 64 * 1024;

    private static readonly ThreadLocal<JsonScratch?> s_idle = new();

    private readonly ArrayBufferWriter<byte> _buffer = new();

    private JsonScratch() => Writer = new Utf8JsonWriter(_buffer);

    public Utf8JsonWriter Writer { get; }

    /// <summary>Gets the JSON that the writer has flushed. It is valid until <see cref="Dispose"/>.</summary>
    public ReadOnlyMemory<byte> Written => _buffer.WrittenMemory;

    public static JsonScratch Rent()
    {
        var scratch = s_idle.Value ?? new JsonScratch();
        s_idle.Value = null;
        return scratch;
    }

    public void Dispose()
    {
        Writer.Reset();
        _buffer.ResetWrittenCount();
        s_idle.Value = _buffer.Capacity <= MaxKeptBytes ? this : null;
    }
}
