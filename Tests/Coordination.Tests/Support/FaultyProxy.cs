using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>
/// A proxy in front of one server that loses a reply, delays a request, or simulates a crash of its client between two commands. Disposing
/// it makes the server unreachable.
/// </summary>
/// <remarks>Clients connect without TLS, because the proxy reads their requests. The proxy itself uses TLS if Redis does.</remarks>
internal sealed class FaultyProxy : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _closed = new();
    private volatile ConfigurationOptions _server;
    private readonly ConcurrentQueue<TcpClient> _clients = new();
    private readonly TaskCompletionSource _crashed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Fault? _fault;
    private Crash? _crash;
    private ConcurrentQueue<List<string>>? _recorded;
    private Task _repliesHeld = Task.CompletedTask;
    private volatile bool _areSubscriptionsSilent;

    public FaultyProxy(string connectionString)
    {
        _server = RedisConnectionString.Parse(connectionString);
        _listener.Start();
        ConnectionString = _listener.LocalEndpoint.ToString()!;
        _ = AcceptAsync();
    }

    public string ConnectionString { get; }

    /// <summary>Gets the task that completes when <see cref="CrashAfter"/> has disconnected the client.</summary>
    public Task Crashed => _crashed.Task;

    /// <summary>
    /// Forwards the next request that contains a text, and drops its reply. Then calls <paramref name="meanwhile"/>, and closes the
    /// connection. The server must already have the script in its cache.
    /// </summary>
    /// <returns>A task that completes when the reply was dropped.</returns>
    public Task LoseReplyTo(string text, Func<Task>? meanwhile = null) => Arm(new Fault(text, null, meanwhile));

    /// <summary>Holds the next request that contains a text until <paramref name="until"/> completes.</summary>
    /// <returns>A task that completes when the request has reached the proxy.</returns>
    public Task Delay(string text, Task until) => Arm(new Fault(text, until, null));

    /// <summary>
    /// Forwards a number of commands that name a stream. Then closes all connections and accepts no new ones. Commands that only read new
    /// entries do not count, because their number varies from run to run.
    /// </summary>
    public void CrashAfter(int commands, string stream) => Volatile.Write(ref _crash, new Crash(commands, stream));

    /// <summary>Returns a queue that receives each later command, with its arguments.</summary>
    public ConcurrentQueue<List<string>> RecordCommands()
    {
        ConcurrentQueue<List<string>> commands = new();
        Volatile.Write(ref _recorded, commands);
        return commands;
    }

    /// <summary>Holds all replies until a task completes. The commands that arrive meanwhile belong to one round trip.</summary>
    public void HoldReplies(Task until) => Volatile.Write(ref _repliesHeld, until);

    /// <summary>Drops everything that the server sends on connections with a subscription, but keeps them open.</summary>
    public void SilenceSubscriptions() => _areSubscriptionsSilent = true;

    /// <summary>Leads new connections to another server. Open connections stay where they are.</summary>
    public void Redirect(string connectionString) => _server = RedisConnectionString.Parse(connectionString);

    /// <summary>Closes the clients' current connections. A delayed request still reaches the server afterwards.</summary>
    public void DisconnectClients()
    {
        while (_clients.TryDequeue(out var client))
        {
            client.Dispose();
        }
    }

    public void Dispose()
    {
        _closed.Cancel();
        _listener.Dispose();
    }

    private Task Arm(Fault fault)
    {
        Volatile.Write(ref _fault, fault);
        return fault.Happened.Task;
    }

    private async Task AcceptAsync()
    {
        while (true)
        {
            _ = ServeAsync(await _listener.AcceptTcpClientAsync(_closed.Token));
        }
    }

    private async Task ServeAsync(TcpClient client)
    {
        using var server = new TcpClient { NoDelay = true };
        using var closing = client;
        client.NoDelay = true;
        _clients.Enqueue(client);
        await server.Client.ConnectAsync(_server.EndPoints[0]);
        var toClient = client.GetStream();
        var toServer = _server.Ssl
            ? await NodeTls.AuthenticateAsync(server.GetStream(), _server, _server.EndPoints[0], _closed.Token) : server.GetStream();
        Fault? losing = null;
        var hasSubscribed = false;
        await Task.WhenAny(RequestsAsync(), RepliesAsync());

        async Task RequestsAsync()
        {
            var (buffer, unsent) = (new byte[64 * 1024], "");
            for (int read; (read = await toClient.ReadAsync(buffer, _closed.Token)) > 0;)
            {
                // Latin-1 maps each byte to one character and back.
                unsent += Encoding.Latin1.GetString(buffer, 0, read);
                var (length, isCrashed) = Forwardable(unsent);
                (var commands, unsent) = (unsent[..length], unsent[length..]);
                hasSubscribed |= commands.Contains("\nSUBSCRIBE\r", StringComparison.Ordinal);
                if (_fault is { } fault && commands.Contains(fault.Text, StringComparison.Ordinal)
                    && Interlocked.CompareExchange(ref _fault, null, fault) == fault)
                {
                    if (fault.Delay is null)
                    {
                        Volatile.Write(ref losing, fault);
                    }
                    else
                    {
                        fault.Happened.SetResult();
                        await fault.Delay;
                    }
                }
                await toServer.WriteAsync(Encoding.Latin1.GetBytes(commands));
                if (isCrashed)
                {
                    Dispose();
                    _crashed.TrySetResult();
                    return;
                }
            }
        }

        async Task RepliesAsync()
        {
            var buffer = new byte[64 * 1024];
            for (int read; (read = await toServer.ReadAsync(buffer, _closed.Token)) > 0;)
            {
                if (Volatile.Read(ref losing) is { } fault)
                {
                    await (fault.Meanwhile?.Invoke() ?? Task.CompletedTask);
                    fault.Happened.SetResult();
                    return;
                }
                if (_areSubscriptionsSilent && hasSubscribed)
                {
                    continue;
                }
                await Volatile.Read(ref _repliesHeld);
                await toClient.WriteAsync(buffer.AsMemory(0, read));
            }
        }
    }

    /// <summary>Returns the length of the complete commands that may reach the server, and whether the client crashes after them.</summary>
    private (int Length, bool IsCrashed) Forwardable(string requests)
    {
        var (length, at) = (0, 0);
        // A command has the format *COUNT $LENGTH ARGUMENT ..., with a line break after each part.
        while (NextNumber() is { } count)
        {
            List<string> command = [];
            while (command.Count < count && NextNumber() is { } size && at + size + 2 <= requests.Length)
            {
                command.Add(requests.Substring(at, size));
                at += size + 2;
            }
            if (command.Count < count)
            {
                break;
            }
            if (Volatile.Read(ref _crash)?.Stops(command) is true)
            {
                return (length, true);
            }
            Volatile.Read(ref _recorded)?.Enqueue(command);
            length = at;
        }
        return (length, false);

        int? NextNumber()
        {
            var (start, end) = (at, requests.IndexOf("\r\n", at, StringComparison.Ordinal));
            at = end + 2;
            return end < 0 ? null : int.Parse(requests.AsSpan()[(start + 1)..end], CultureInfo.InvariantCulture);
        }
    }

    private sealed class Crash(int commands, string stream)
    {
        private int _left = commands;

        public bool Stops(List<string> command)
            => command.Contains(stream) && command[0] is not ("XREADGROUP" or "XAUTOCLAIM") && Interlocked.Decrement(ref _left) < 0;
    }

    private sealed record Fault(string Text, Task? Delay, Func<Task>? Meanwhile)
    {
        public TaskCompletionSource Happened { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
