using System.Net;
using System.Net.Sockets;
using AspireRedis.LocalServers;

namespace AspireRedis.Harness.Network;

/// <summary>
/// Simulates a network between local processes. Tests can cut its links. Each process listens on 127.0.0.2. This class listens on the same
/// port of 127.0.0.1, which clients connect to, and forwards the data. While a link is cut, this class holds back data and connection
/// closes. It delivers them after the link is healed, just as TCP retransmits lost packets. Neither side sees an error.
/// </summary>
/// <remarks>
/// The class uses <c>/proc</c> to identify the process that opened a connection, so clients need no configuration and tests need no root
/// privileges. Linux only. Unlike a real network, a cut link still accepts new connections, but transfers no data on them. Safe for
/// concurrent use.
/// </remarks>
public sealed class SimulatedNetwork : IAsyncDisposable
{
    /// <summary>The address that clients connect to.</summary>
    public const string Announced = "127.0.0.1";

    /// <summary>The address that the processes listen on.</summary>
    public const string Actual = "127.0.0.2";

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Func<int?>> _processes = [];
    private readonly List<Cutting> _cuts = [];
    private readonly List<TcpListener> _listeners = [];
    private readonly SemaphoreSlim _identifying = new(1);
    private readonly HashSet<ProxiedConnection> _connections = [];
    private readonly CancellationTokenSource _stopping = new();
    private TaskCompletionSource _changed = NewSignal();

    /// <summary>Adds a process to the network.</summary>
    /// <param name="name">The name to pass to <see cref="Cut"/>.</param>
    /// <param name="processId">Returns the current process ID, or null if the process is not running.</param>
    /// <param name="port">The port that the process listens on at <see cref="Actual"/>, or null if it accepts no connections.</param>
    public void Add(string name, Func<int?> processId, int? port = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(processId);
        Requires.Linux();
        lock (_gate)
        {
            _processes.Add(name, processId);
        }

        if (port is { } reachable)
        {
            Reach(name, reachable);
        }
    }

    /// <summary>Forwards an additional port to a process, for example after the process was restarted on another port.</summary>
    /// <param name="name">The name of the process.</param>
    /// <param name="port">The port that the process listens on at <see cref="Actual"/>.</param>
    public void Reach(string name, int port)
    {
        var listener = new TcpListener(IPAddress.Parse(Announced), port);
        listener.Start();
        lock (_gate)
        {
            _listeners.Add(listener);
        }

        _ = AcceptAsync(name, listener, port);
    }

    /// <summary>
    /// Cuts every link between two groups of processes, in both directions. Dispose the result to heal these links. Other cuts stay in
    /// effect.
    /// </summary>
    /// <exception cref="ArgumentException">A name does not belong to a process in this network.</exception>
    public IDisposable Cut(IEnumerable<string> oneSide, IEnumerable<string> otherSide)
    {
        var cut = new Cutting(this, [.. oneSide], [.. otherSide]);
        List<ProxiedConnection> concerned;
        lock (_gate)
        {
            if (cut.Names.FirstOrDefault(n => !_processes.ContainsKey(n)) is { } unknown)
            {
                throw new ArgumentException($"This network has no process named '{unknown}'.");
            }

            concerned = [.. _connections.Where(c => cut.Concerns(c.Target))];
        }

        // Identifies all connections in a single pass over /proc, because each pass is expensive.
        Identify(concerned);
        lock (_gate)
        {
            _cuts.Add(cut);
        }

        return cut;
    }

    /// <summary>Closes all connections and stops listening.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_stopping.IsCancellationRequested)
        {
            return;
        }

        await _stopping.CancelAsync();
        List<ProxiedConnection> connections;
        lock (_gate)
        {
            _listeners.ForEach(l => l.Dispose());
            connections = [.. _connections];
        }

        await Task.WhenAll(connections.Select(c => c.Completion));
        _stopping.Dispose();
        _identifying.Dispose();
    }

    /// <summary>Waits until no cut blocks the connection.</summary>
    internal async ValueTask WaitUntilWholeAsync(ProxiedConnection connection, CancellationToken cancellationToken)
    {
        while (true)
        {
            Task changed;
            lock (_gate)
            {
                changed = _changed.Task;
                if (!_cuts.Exists(c => c.Concerns(connection.Target)))
                {
                    return;
                }
            }

            // Reading /proc is expensive, so do it outside the lock, and only if a cut may affect the connection.
            if (connection.Source is null)
            {
                await IdentifyNewConnectionsAsync(connection, cancellationToken);
            }
            lock (_gate)
            {
                if (!_cuts.Exists(c => c.Separates(connection.Source!, connection.Target)))
                {
                    return;
                }
            }

            await changed.WaitAsync(cancellationToken);
        }
    }

    /// <summary>
    /// Identifies all new connections in a single scan. Many clients reconnect while a link is cut. With a scan for each client or each
    /// target, a new connection on a healthy link would wait for seconds, and Sentinel would consider its server down.
    /// </summary>
    private async Task IdentifyNewConnectionsAsync(ProxiedConnection connection, CancellationToken cancellationToken)
    {
        await _identifying.WaitAsync(cancellationToken);
        try
        {
            List<ProxiedConnection> concerned;
            lock (_gate)
            {
                concerned = connection.Source is null ? [.. _connections] : [];
            }

            Identify(concerned);
        }
        finally
        {
            _identifying.Release();
        }
    }

    private void Identify(IReadOnlyCollection<ProxiedConnection> connections)
    {
        var unknown = connections.Where(c => c.Source is null).ToList();
        if (unknown.Count == 0)
        {
            return;
        }

        Dictionary<int, string> names = [];
        lock (_gate)
        {
            foreach (var (name, processId) in _processes)
            {
                if (processId() is { } id)
                {
                    names[id] = name;
                }
            }
        }

        var owners = SocketOwner.Find(unknown.Select(c => (c.FromPort, c.ToPort)).ToHashSet(), names.Keys);
        foreach (var connection in unknown)
        {
            connection.Source = owners.TryGetValue((connection.FromPort, connection.ToPort), out var id) ? names[id] : "";
        }
    }

    private async Task AcceptAsync(string target, TcpListener listener, int port)
    {
        while (!_stopping.IsCancellationRequested)
        {
            Socket client;
            try
            {
                client = await listener.AcceptSocketAsync(_stopping.Token);
            }
            catch (Exception e) when (_stopping.IsCancellationRequested
                && e is OperationCanceledException or SocketException or ObjectDisposedException)
            {
                return;
            }
            catch (SocketException)
            {
                // The client closed the connection before it was accepted.
                continue;
            }

            var connection = new ProxiedConnection(this, client, target, new IPEndPoint(IPAddress.Parse(Actual), port));
            lock (_gate)
            {
                _connections.Add(connection);
            }

            connection.Start(_stopping.Token);
            _ = connection.Completion.ContinueWith(
                _ =>
                {
                    lock (_gate)
                    {
                        _connections.Remove(connection);
                    }
                },
                TaskScheduler.Default);
        }
    }

    private void Heal(Cutting cut)
    {
        TaskCompletionSource changed;
        lock (_gate)
        {
            _cuts.Remove(cut);
            (changed, _changed) = (_changed, NewSignal());
        }

        changed.TrySetResult();
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private sealed class Cutting(SimulatedNetwork network, HashSet<string> one, HashSet<string> other) : IDisposable
    {
        public IEnumerable<string> Names => one.Concat(other);

        public bool Concerns(string name) => one.Contains(name) || other.Contains(name);

        public bool Separates(string a, string b) => (one.Contains(a) && other.Contains(b)) || (one.Contains(b) && other.Contains(a));

        public void Dispose() => network.Heal(this);
    }
}
