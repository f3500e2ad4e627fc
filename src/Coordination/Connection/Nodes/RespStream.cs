using System.Globalization;
using System.Text;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Reads and writes the Redis protocol (RESP2). It also counts the bytes that it reads, because replication offsets are
/// measured in bytes. Each character in a string represents one byte. Not safe for concurrent use.
/// </summary>
internal sealed class RespStream(Stream stream) : IAsyncDisposable
{
    /// <summary>
    /// The maximum nesting depth of arrays. Redis never nests them this deeply, and each level uses stack space.
    /// </summary>
    private const int MaxDepth = 32;

    /// <summary>The maximum line length in bytes. Script errors can be long.</summary>
    private const int MaxLine = 1 << 20;

    private readonly byte[] _buffer = new byte[16 * 1024];
    private int _start;
    private int _end;

    /// <summary>Gets the number of bytes read so far.</summary>
    public long Position { get; private set; }

    public static Encoding Bytes => Encoding.Latin1;

    /// <summary>
    /// Sends commands in a single write. If this instance is killed, the server receives either all of them or none.
    /// </summary>
    public async Task WriteAsync(CancellationToken cancellationToken, params object[][] commands)
    {
        var request = new StringBuilder();
        foreach (var command in commands)
        {
            request.Append(CultureInfo.InvariantCulture, $"*{command.Length}\r\n");
            foreach (var part in command)
            {
                var text = Convert.ToString(part, CultureInfo.InvariantCulture)!;
                request.Append(CultureInfo.InvariantCulture, $"${text.Length}\r\n{text}\r\n");
            }
        }

        await stream.WriteAsync(Bytes.GetBytes(request.ToString()), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads a reply: a string, a number, an array of replies, or null.</summary>
    /// <exception cref="RedisServerException">The reply is an error.</exception>
    /// <exception cref="IOException">The data is not a valid reply, or the connection was closed.</exception>
    public Task<object?> ReadAsync(CancellationToken cancellationToken) => ReadAsync(depth: 0, cancellationToken);

    private async Task<object?> ReadAsync(int depth, CancellationToken cancellationToken)
    {
        var line = await ReadLineAsync(cancellationToken).ConfigureAwait(false);
        while (line[0] == '#')
        {
            // Append-only files can contain comment lines, such as timestamps.
            line = await ReadLineAsync(cancellationToken).ConfigureAwait(false);
        }

        var rest = line[1..];
        switch (line[0])
        {
            case '+':
                return rest;
            case '-':
                throw RedisFailure.OfReply(rest);
            case ':' when long.TryParse(rest, CultureInfo.InvariantCulture, out var number):
                return number;
            case '$' when int.TryParse(rest, CultureInfo.InvariantCulture, out var length):
                return length < 0 ? null : await ReadTextAsync(length, cancellationToken).ConfigureAwait(false);
            case '*' when depth < MaxDepth && int.TryParse(rest, CultureInfo.InvariantCulture, out var count):
                return count < 0 ? null : await ReadItemsAsync(count, depth, cancellationToken).ConfigureAwait(false);
            default:
                throw new IOException($"Not a Redis reply: {line}");
        }
    }

    /// <summary>
    /// Reads several replies. If any of them is an error, still reads the others, and then throws the first error.
    /// </summary>
    public async Task<object?[]> ReadItemsAsync(int count, int depth, CancellationToken cancellationToken)
    {
        // Do not preallocate the list, because the announced count can be wrong.
        var items = new List<object?>();
        RedisServerException? error = null;
        for (var i = 0; i < count; i++)
        {
            try
            {
                items.Add(await ReadAsync(depth + 1, cancellationToken).ConfigureAwait(false));
            }
            catch (RedisServerException e)
            {
                error ??= e;
            }
        }

        if (error is not null)
        {
            throw error;
        }

        return [.. items];
    }

    /// <summary>Reads the next non-empty line.</summary>
    /// <exception cref="IOException">The line is too long, or the connection was closed.</exception>
    public async Task<string> ReadLineAsync(CancellationToken cancellationToken)
    {
        var line = new StringBuilder();
        while (true)
        {
            line.Append((char)await ReadByteAsync(cancellationToken).ConfigureAwait(false));
            if (line is [.., '\r', '\n'])
            {
                line.Length -= 2;
                if (line.Length > 0)
                {
                    return line.ToString();
                }
            }
            else if (line.Length > MaxLine)
            {
                throw new IOException("Not a Redis reply: a line is too long.");
            }
        }
    }

    /// <summary>Reads the next available bytes. The returned memory is valid until the next read.</summary>
    /// <param name="atMost">The maximum number of bytes to read.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    private async ValueTask<ReadOnlyMemory<byte>> ReadPartAsync(long atMost, CancellationToken cancellationToken)
    {
        if (_start == _end)
        {
            _end = await stream.ReadAsync(_buffer, cancellationToken).ConfigureAwait(false);
            _start = 0;
            if (_end == 0)
            {
                throw new EndOfStreamException("The server closed the connection.");
            }
        }

        var part = _buffer.AsMemory(_start, (int)Math.Min(atMost, _end - _start));
        _start += part.Length;
        Position += part.Length;
        return part;
    }

    public async ValueTask DisposeAsync() => await stream.DisposeAsync().ConfigureAwait(false);

    private async Task<string> ReadTextAsync(int length, CancellationToken cancellationToken)
    {
        var text = new StringBuilder();
        while (text.Length < length)
        {
            var part = await ReadPartAsync(length - text.Length, cancellationToken).ConfigureAwait(false);
            text.Append(Bytes.GetString(part.Span));
        }

        if (await ReadByteAsync(cancellationToken).ConfigureAwait(false) != '\r'
            || await ReadByteAsync(cancellationToken).ConfigureAwait(false) != '\n')
        {
            throw new IOException("Not a Redis reply: a string is longer than its announced length.");
        }

        return text.ToString();
    }

    private async ValueTask<byte> ReadByteAsync(CancellationToken cancellationToken)
    {
        var part = await ReadPartAsync(atMost: 1, cancellationToken).ConfigureAwait(false);
        return part.Span[0];
    }
}
