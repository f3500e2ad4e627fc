using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Tracks the current primary and the sockets that are connected to it. Safe for concurrent use.</summary>
/// <remarks>
/// A failover closes the sockets but keeps the client objects. Each client reconnects through
/// <see cref="PrimaryTunnel"/>, which gets the new address from this class.
/// </remarks>
internal sealed class PrimaryRoute(FailoverObserver observer, TimeProvider clock)
{
    // A switchover takes up to three seconds. Clients notice slightly later that their sockets were closed.
    private static readonly TimeSpan s_switchoverPeriod = TimeSpan.FromSeconds(4);

    // A command that takes longer than the threshold was delayed. A failover may be the cause if the command started
    // within the margin.
    private static readonly TimeSpan s_delayThreshold = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_failoverMargin = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<Socket, (EndPoint Node, bool Dedicated)> _sockets = [];
    private readonly ChangeSignal _changed = new();
    private TaskCompletionSource? _gate;
    private int _gateHolders;
    private EndPoint? _former;
    private bool _planned;
    private EndPoint? _primary;
    private long _changedAt;

    public TimeProvider Clock => clock;

    /// <summary>Gets the observer that measures how long failovers affect commands.</summary>
    public FailoverObserver Observer => observer;

    /// <summary>Gets the address of the current primary; null until it is known.</summary>
    public EndPoint? Primary => Volatile.Read(ref _primary);

    /// <summary>
    /// Gets the time at which the primary last changed, as a timestamp of the clock; 0 until a primary is known.
    /// </summary>
    public long ChangedAt => Volatile.Read(ref _changedAt);

    /// <summary>Gets a task that completes when the primary next changes.</summary>
    public Task Changed
    {
        get
        {
            lock (_lock)
            {
                return _changed.Next;
            }
        }
    }

    /// <summary>
    /// Gets a task that completes when commands may be sent again; null if they may be sent now. After the primary has
    /// changed, commands wait until <see cref="ConnectionMigration"/> has moved the shared connections.
    /// </summary>
    public Task? Gate => Volatile.Read(ref _gate)?.Task;

    /// <summary>
    /// Gets the gate for dedicated connections. They wait only during a planned switchover, while the old primary still
    /// answers earlier commands. After a failover, they can connect to the new primary immediately.
    /// </summary>
    public Task? DedicatedGate => Volatile.Read(ref _planned) ? Gate : null;

    /// <summary>
    /// Gets a value indicating whether a planned switchover is in progress. Lost connections are then expected.
    /// </summary>
    public bool IsSwitchingOver
    {
        get
        {
            lock (_lock)
            {
                return _planned && Clock.GetElapsedTime(_changedAt) < s_switchoverPeriod;
            }
        }
    }

    /// <summary>Gets or sets the shared connection that follows this route; null until it is in use.</summary>
    public IConnectionMultiplexer? Connection
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Registers a newly connected socket.</summary>
    /// <exception cref="IOException">The node is no longer the primary, so the socket must not be used.</exception>
    public void Register(Socket socket, EndPoint node, bool dedicated)
    {
        lock (_lock)
        {
            if (!node.Equals(_primary))
            {
                throw new IOException($"{EndPointCollection.ToString(node)} is no longer the primary.");
            }

            foreach (var closed in _sockets.Keys.Where(known => known.SafeHandle.IsClosed).ToList())
            {
                _sockets.Remove(closed);
            }

            _sockets[socket] = (node, dedicated);
        }
    }

    /// <summary>
    /// Directs new connections to another node. Existing connections stay open until <see cref="Fence"/> is called.
    /// </summary>
    /// <remarks>
    /// This also closes the gate, unless there was no primary before. The caller must always call
    /// <see cref="OpenGate"/> afterwards, even after an error.
    /// </remarks>
    /// <param name="node">The new primary.</param>
    /// <param name="planned">true for a planned switchover.</param>
    public void Follow(EndPoint node, bool planned)
    {
        lock (_lock)
        {
            if (_primary is not null)
            {
                _gateHolders++;
                _gate ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            if (!node.Equals(_primary))
            {
                _former = _primary;
            }

            Volatile.Write(ref _planned, planned);
            Volatile.Write(ref _primary, node);
            Volatile.Write(ref _changedAt, Clock.GetTimestamp());
            _changed.Raise();
        }
    }

    /// <summary>Lets commands continue, unless another failover or switchover is still in progress.</summary>
    public void OpenGate()
    {
        lock (_lock)
        {
            if (--_gateHolders > 0)
            {
                return;
            }

            Interlocked.Exchange(ref _gate, null)?.SetResult();
        }
    }

    /// <summary>
    /// If a failover delayed a command, adds an event to the command's span and links the failover's span to it. The
    /// command started at <paramref name="start"/> and has just ended.
    /// </summary>
    public void RecordDelay(Activity? span, long start)
    {
        var took = Clock.GetElapsedTime(start);
        var margin = took >= s_delayThreshold ? s_failoverMargin.TotalSeconds * Clock.TimestampFrequency : 0;
        if (span is null || ChangedAt < start - margin)
        {
            return;
        }

        EndPoint? from;
        EndPoint? to;
        bool planned;
        lock (_lock)
        {
            from = _former;
            to = _primary;
            planned = _planned;
        }

        if (from is null)
        {
            // Finding the first primary is not a failover.
            return;
        }

        span.AddEvent(new ActivityEvent("redis.failover", tags: new ActivityTagsCollection
        {
            ["redis.failover.from"] = EndPointCollection.ToString(from),
            ["redis.failover.to"] = EndPointCollection.ToString(to),
            ["redis.failover.planned"] = planned,
            ["redis.failover.waited"] = took.TotalSeconds,
        }));
        Observer.OnCommandDelayed(span.Context);
    }

    /// <summary>
    /// Closes the sockets to all nodes except the current primary. Each connection is reset, which discards its send
    /// buffer. Otherwise, an old primary could still receive buffered commands when it resumes after a pause.
    /// </summary>
    /// <param name="dedicated">true to close dedicated connections too.</param>
    public void Fence(bool dedicated)
        => Close(socket => !socket.Node.Equals(_primary) && (dedicated || !socket.Dedicated));

    /// <summary>Resets all dedicated connections, including those to the current primary.</summary>
    public void CloseDedicated() => Close(socket => socket.Dedicated);

    /// <summary>Resets all connections, so that the clients check the node's role again.</summary>
    public void CloseAll() => Close(static _ => true);

    private void Close(Func<(EndPoint Node, bool Dedicated), bool> isToBeClosed)
    {
        List<Socket> stale;
        lock (_lock)
        {
            stale = [.. _sockets.Where(entry => isToBeClosed(entry.Value)).Select(entry => entry.Key)];
            foreach (var socket in stale)
            {
                _sockets.Remove(socket);
            }
        }

        Reset(stale);
    }

    /// <summary>Closes sockets, and discards the data that they have not sent yet.</summary>
    internal static void Reset(IEnumerable<Socket> sockets)
    {
        foreach (var socket in sockets)
        {
            try
            {
                socket.LingerState = new LingerOption(enable: true, seconds: 0);
                socket.Dispose();
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException)
            {
                // The client has already closed the socket.
            }
        }
    }
}
