using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Holds the body of a response. Throws as soon as it is clear that the response cannot be stored.</summary>
/// <remarks>In a derived class, <see cref="MemoryStream"/> passes its other writes to the methods below.</remarks>
internal sealed class ResponseBuffer(HttpResponse response) : MemoryStream
{
    // Also counts the bytes of writes that threw. Otherwise, an endpoint could catch the exception and store a truncated body.
    private long _offeredBytes;

    public override void Write(byte[] buffer, int offset, int count)
    {
        _offeredBytes += count;
        ThrowIfUnstorable();
        base.Write(buffer, offset, count);
    }

    public override void WriteByte(byte value) => Write([value], 0, 1);

    public override void Flush() => ThrowIfUnstorable();

    public void ThrowIfUnstorable()
    {
        var isEventStream = response.ContentType?.StartsWith("text/event-stream", StringComparison.OrdinalIgnoreCase);
        if (isEventStream == true || _offeredBytes > InputLimits.MaxResponseBytes)
        {
            throw new InvalidOperationException(
                "The response of an idempotent request must be stored, so it cannot be a stream of events or larger "
                + "than 1 MB. Return a link to the content instead.");
        }
    }
}
