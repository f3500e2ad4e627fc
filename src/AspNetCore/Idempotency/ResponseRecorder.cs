using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>
/// Holds back the body of a response, so that it can be stored before it is sent. Not safe for concurrent use.
/// </summary>
/// <param name="context">The context whose response is recorded.</param>
/// <param name="beforePassingThrough">
/// Runs if the response cannot be stored. Unless it throws, the body is then sent directly.
/// </param>
internal sealed class ResponseRecorder(HttpContext context, Func<Task> beforePassingThrough) : Stream
{
    private const int MaxBytes = 1024 * 1024;

    private readonly IHttpResponseBodyFeature _original =
        context.Features.GetRequiredFeature<IHttpResponseBodyFeature>();

    private readonly MemoryStream _buffer = new();
    private RecordedFeatures? _features;
    private bool _isUnbuffered;
    private bool _isPassingThrough;

    public override bool CanRead => false;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>
    /// Runs the code that writes the response, and returns the part of the body that has not been sent.
    /// </summary>
    public async Task<byte[]> RecordAsync(RequestDelegate write)
    {
        using var features = new RecordedFeatures(context.Features);
        _features = features;
        var body = new BodyFeature(this);
        context.Features.Set<IHttpResponseBodyFeature>(body);
        try
        {
            await write(context).ConfigureAwait(false);
            await body.CompleteAsync().ConfigureAwait(false);
            await features.StartAsync().ConfigureAwait(false);
            if (features.IsAborted && !_isPassingThrough)
            {
                throw new InvalidOperationException(
                    "The response was aborted, so it may be incomplete and is not stored.");
            }

            return _buffer.ToArray();
        }
        finally
        {
            context.Features.Set(_original);
        }
    }

    public override async ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer,
        CancellationToken cancellationToken = default)
    {
        var target = await ChooseTargetAsync(buffer.Length).ConfigureAwait(false);
        await target.WriteAsync(buffer, cancellationToken).ConfigureAwait(false);
    }

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken)
    {
        return WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();
    }

    public override async Task FlushAsync(CancellationToken cancellationToken)
    {
        var target = await ChooseTargetAsync(0).ConfigureAwait(false);
        await target.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    // Kestrel also blocks a thread if an application allows synchronous writes.
    public override void Write(byte[] buffer, int offset, int count)
    {
        WriteAsync(buffer, offset, count, CancellationToken.None).GetAwaiter().GetResult();
    }

    public override void Flush()
    {
        FlushAsync(CancellationToken.None).GetAwaiter().GetResult();
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    private async ValueTask<Stream> ChooseTargetAsync(int count)
    {
        if (_isPassingThrough)
        {
            return _original.Stream;
        }

        await _features!.StartAsync().ConfigureAwait(false);
        var contentType = context.Response.ContentType ?? "";
        var isEventStream = contentType.StartsWith("text/event-stream", StringComparison.OrdinalIgnoreCase);
        if (!_isUnbuffered && !isEventStream && _buffer.Length + count <= MaxBytes)
        {
            return _buffer;
        }

        await beforePassingThrough().ConfigureAwait(false);
        _isPassingThrough = true;
        _original.DisableBuffering();
        await _original.Stream.WriteAsync(_buffer.ToArray()).ConfigureAwait(false);
        _buffer.SetLength(0);
        return _original.Stream;
    }

    private sealed class BodyFeature(ResponseRecorder recorder) : StreamResponseBodyFeature(recorder)
    {
        public override void DisableBuffering() => recorder._isUnbuffered = true;
    }
}
