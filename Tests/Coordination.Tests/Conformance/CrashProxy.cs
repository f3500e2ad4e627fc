using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Conformance;

/// <summary>
/// A proxy between a consumer and Redis that simulates a crash of the consumer between two commands. After a call to <see cref="Arm"/>, the
/// proxy forwards a given number of commands that contain the name of a stream. Then it closes all connections and accepts no new ones.
/// Commands that only read new entries do not count, because their number varies from run to run.
/// </summary>
/// <remarks>
/// The consumer must connect without TLS, because the proxy parses its commands. The proxy itself uses TLS if Redis does.
/// </remarks>
internal sealed class CrashProxy : IAsyncDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConfigurationOptions _server;
    private readonly byte[] _stream;
    private readonly List<Socket> _sockets = [];
    private readonly Lock _gate = new();
    private readonly TaskCompletionSource _crashed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int? _left;

    public CrashProxy(string connectionString, string stream)
    {
        _server = RedisConnectionString.Parse(connectionString);
        _stream = Encoding.UTF8.GetBytes(stream);
        _listener.Start();
        _ = AcceptAsync();
    }

    public string ConnectionString => string.Create(CultureInfo.InvariantCulture,
        $"127.0.0.1:{((IPEndPoint)_listener.LocalEndpoint).Port}");

    /// <summary>Gets the task that completes when the proxy has disconnected the consumer.</summary>
    public Task Crashed => _crashed.Task;

    /// <summary>Sets the number of commands to forward before the simulated crash. Only the first call has an effect.</summary>
    public void Arm(int commands)
    {
        lock (_gate)
        {
            _left ??= commands;
        }
    }

    public ValueTask DisposeAsync()
    {
        Cut();
        return ValueTask.CompletedTask;
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                var client = await _listener.AcceptSocketAsync();
                client.NoDelay = true;
                var server = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                await server.ConnectAsync(_server.EndPoints[0]);
                Stream toClient = new NetworkStream(client), toServer = new NetworkStream(server);
                if (_server.Ssl)
                {
                    toServer = await NodeTls.AuthenticateAsync(toServer, _server, _server.EndPoints[0], CancellationToken.None);
                }
                lock (_gate)
                {
                    if (_crashed.Task.IsCompleted)
                    {
                        client.Dispose();
                        server.Dispose();
                        return;
                    }
                    _sockets.AddRange([client, server]);
                }
                _ = PassAsync(() => toServer.CopyToAsync(toClient), client, server);
                _ = PassAsync(() => CommandsAsync(toClient, toServer), client, server);
            }
        }
        catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException)
        {
            // The proxy has closed the connection.
        }
    }

    private void Cut()
    {
        lock (_gate)
        {
            _listener.Stop();
            foreach (var socket in _sockets)
            {
                socket.Dispose();
            }
            _crashed.TrySetResult();
        }
    }

    private static async Task PassAsync(Func<Task> pass, Socket client, Socket server)
    {
        try
        {
            await pass();
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The consumer, Redis or the proxy has closed the connection.
        }
        client.Dispose();
        server.Dispose();
    }

    private async Task CommandsAsync(Stream from, Stream to)
    {
        var buffer = new byte[64 * 1024];
        var filled = 0;
        for (int read; (read = await from.ReadAsync(buffer.AsMemory(filled))) > 0;)
        {
            filled += read;
            var at = 0;
            while (Command(buffer.AsSpan(at, filled - at)) is { } command)
            {
                if (command.Counts && !Passes())
                {
                    Cut();
                    return;
                }
                await to.WriteAsync(buffer.AsMemory(at, command.Length));
                at += command.Length;
            }
            buffer.AsSpan(at, filled - at).CopyTo(buffer);
            filled -= at;
            if (filled == buffer.Length)
            {
                Array.Resize(ref buffer, 2 * buffer.Length);
            }
        }
    }

    private bool Passes()
    {
        lock (_gate)
        {
            return _left is null || _left-- > 0;
        }
    }

    /// <summary>Parses the first command, which has the format <c>*N $LENGTH argument ...</c>. Returns null if it is incomplete.</summary>
    private (int Length, bool Counts)? Command(ReadOnlySpan<byte> bytes)
    {
        var at = 0;
        if (Number(bytes, ref at) is not { } arguments)
        {
            return null;
        }
        var (namesStream, asks) = (false, false);
        for (var i = 0; i < arguments; i++)
        {
            if (Number(bytes, ref at) is not { } length || at + length + 2 > bytes.Length)
            {
                return null;
            }
            var argument = bytes.Slice(at, length);
            namesStream |= argument.SequenceEqual(_stream);
            asks |= i == 0 && (Ascii.EqualsIgnoreCase(argument, "XREADGROUP"u8) || Ascii.EqualsIgnoreCase(argument, "XAUTOCLAIM"u8));
            at += length + 2;
        }
        return (at, namesStream && !asks);
    }

    private static int? Number(ReadOnlySpan<byte> bytes, ref int at)
    {
        var end = bytes[at..].IndexOf("\r\n"u8);
        if (end < 0)
        {
            return null;
        }
        var number = int.Parse(bytes.Slice(at + 1, end - 1), CultureInfo.InvariantCulture);
        at += end + 2;
        return number;
    }
}
