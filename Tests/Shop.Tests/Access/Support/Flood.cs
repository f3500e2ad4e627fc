using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>
/// Simulates an attack with many slow or invalid connections. When the server closes a connection, the attacker opens a new one.
/// </summary>
internal sealed class Flood : IAsyncDisposable
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(2);

    // The data that each connection sends first, and the data that it sends after each pause.
    private static readonly (string First, string More)[] s_kinds =
    [
        ("", ""), ("", ""),
        .. Enumerable.Repeat(("POST /orders HTTP/1.1\r\nHost: localhost\r\nX-Slow: ", "a"), 2),
        .. Enumerable.Repeat((
            "POST /orders HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 60000\r\n\r\n{", " "), 2),
        // The server closes the next two connections immediately.
        ("\u0016\u0003\u0001 no HTTP at all \0\r\n\r\n", "?"),
        ($"GET /orders/x HTTP/1.1\r\nHost: localhost\r\nX-Long: {new string('x', 100_000)}", "x"),
    ];

    private readonly CancellationTokenSource _end = new();
    private readonly Task[] _all;
    private int _open;
    private int _cut;

    /// <param name="server">The URL of the server.</param>
    /// <param name="connections">The number of connections.</param>
    /// <param name="addresses">The number of client IP addresses, starting at 127.0.1.1.</param>
    public Flood(Uri server, int connections, int addresses)
        => _all = [.. Enumerable.Range(0, connections).Select(i => RunAsync(server, s_kinds[i % s_kinds.Length],
            IPAddress.Parse(string.Create(CultureInfo.InvariantCulture, $"127.0.1.{1 + (i % addresses)}"))))];

    /// <summary>Gets the number of open connections.</summary>
    public int Open => Volatile.Read(ref _open);

    /// <summary>Gets the number of connections that the server has closed.</summary>
    public int Cut => Volatile.Read(ref _cut);

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await Task.WhenAll(_all);
        _end.Dispose();
    }

    private async Task RunAsync(Uri server, (string First, string More) kind, IPAddress address)
    {
        while (!_end.IsCancellationRequested)
        {
            try
            {
                using var client = new TcpClient(new IPEndPoint(address, 0));
                await client.ConnectAsync(server.Host, server.Port, _end.Token);
                Interlocked.Increment(ref _open);
                try
                {
                    await HoldAsync(client.GetStream(), kind);
                }
                finally
                {
                    Interlocked.Decrement(ref _open);
                }
                Interlocked.Increment(ref _cut);
                await Task.Delay(s_pause / 2, _end.Token);
            }
            catch (Exception e) when (e is IOException or SocketException or OperationCanceledException)
            {
                // Reconnect until the attack ends.
            }
        }
    }

    /// <summary>Keeps a connection open until the server closes it.</summary>
    private async Task HoldAsync(NetworkStream stream, (string First, string More) kind)
    {
        var ended = stream.CopyToAsync(Stream.Null, _end.Token);
        try
        {
            await stream.WriteAsync(Encoding.Latin1.GetBytes(kind.First), _end.Token);
            while (await Task.WhenAny(ended, Task.Delay(s_pause, _end.Token)) != ended)
            {
                _end.Token.ThrowIfCancellationRequested();
                await stream.WriteAsync(Encoding.Latin1.GetBytes(kind.More), _end.Token);
            }
        }
        catch (IOException)
        {
            // The server has closed the connection.
        }
        await ended.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
