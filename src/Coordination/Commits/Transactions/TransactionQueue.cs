using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Queues the transactions of one process after a conflict. Each lock has its own queue, a <see cref="Line"/>. Safe for
/// concurrent use.
/// </summary>
/// <remarks>In each line, only one call at a time waits for the lock in Redis, or runs its function.</remarks>
internal sealed class TransactionQueue(IStorage storage)
{
    private const int MaxPrefetchedCalls = 128;

    private static readonly Comparer<Turn> s_byTicket = Comparer<Turn>.Create(
        static (a, b) => a.Ticket.CompareTo(b.Ticket));

    private readonly IStorage _storage = storage;
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Line> _lines = new(StringComparer.Ordinal);
    private long _lastTicket;

    /// <summary>Returns a call's place in all lines. The call keeps it if it has to run again, so later calls cannot starve it.</summary>
    public long NextTicket() => Interlocked.Increment(ref _lastTicket);

    /// <summary>Returns whether a call of this process holds a lock or waits for it.</summary>
    public bool HasLine(string name)
    {
        lock (_lock)
        {
            return _lines.ContainsKey(name);
        }
    }

    /// <summary>Returns the latest value of a record, committed or not, if this process holds its lock; otherwise, null.</summary>
    public Task<StoredValue>? Peek(string key)
    {
        lock (_lock)
        {
            if (_lines.Count == 0)
            {
                return null;
            }
        }

        // Hashing the id must not delay other callers.
        var name = RecordType.LockOf(key);
        LockRound? round;
        lock (_lock)
        {
            round = _lines.GetValueOrDefault(name)?.Round;
        }

        return round?.Peek(key);
    }

    /// <summary>Joins the line of a lock. The caller must later call <see cref="Turn.LeaveAsync"/>.</summary>
    /// <param name="name">The name of the lock.</param>
    /// <param name="ticket">The result of <see cref="NextTicket"/>.</param>
    /// <param name="keys">The keys that the call's last run has read.</param>
    /// <param name="locks">All locks that the next run needs.</param>
    /// <param name="durability">The durability that the call requires for its commit.</param>
    public Turn Join(
        string name,
        long ticket,
        IEnumerable<string> keys,
        IReadOnlyList<string> locks,
        Durability? durability)
    {
        lock (_lock)
        {
            if (!_lines.TryGetValue(name, out var line))
            {
                line = new Line(name);
                _lines[name] = line;
            }

            var turn = new Turn(this, line, ticket, keys, locks, durability);
            line.Calls++;
            line.Waiting.Add(turn);
            Advance(line);
            return turn;
        }
    }

    private static void Advance(Line line)
    {
        if (line.Current is null && line.Waiting.Min is { } next)
        {
            line.Waiting.Remove(next);
            line.Current = next;
            next.Start();
        }
    }

    /// <summary>The place of one run in a line, from its wait until its commit has ended.</summary>
    internal sealed class Turn(
        TransactionQueue queue,
        Line line,
        long ticket,
        IEnumerable<string> keys,
        IReadOnlyList<string> locks,
        Durability? durability)
    {
        private bool _hasLeft;

        public long Ticket => ticket;

        /// <summary>Gets the keys that the run will probably read.</summary>
        public IEnumerable<string> Keys => keys;

        // A function may block its thread, so it must not run on the thread of the previous call.
        public TaskCompletionSource Started { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>Gets the round that this run has joined or begun; null before that.</summary>
        public LockRound? Round { get; private set; }

        /// <summary>Gets a value indicating whether this run is the first of its round, and so must acquire the locks in Redis.</summary>
        public bool MustAcquire { get; private set; }

        /// <summary>Ends the wait. The run shares the locks of the current round if it can, or else creates a new round.</summary>
        /// <remarks>The run must join before the previous call leaves, because the last call to leave releases the locks.</remarks>
        public void Start()
        {
            MustAcquire = line.Round?.TryAdmit(ticket, locks, durability) != true;
            if (MustAcquire)
            {
                line.Round = new LockRound(queue._storage, durability, Interlocked.Read(ref queue._lastTicket));
            }

            Round = line.Round;
            Started.SetResult();
        }

        /// <summary>Reads the keys of this run and of the next ones together, unless an earlier run has done so.</summary>
        public void Prefetch()
        {
            if (keys.All(key => Round!.Cache.Find(key) is not null))
            {
                return;
            }

            List<string> wanted = [.. keys];
            lock (queue._lock)
            {
                wanted.AddRange(line.Waiting.Take(MaxPrefetchedCalls).SelectMany(turn => turn.Keys));
            }

            // The spans of these reads do not belong in the trace of this call.
            _ = Background.Start(() => wanted.ConvertAll(key => Round!.Cache.GetAsync(key).Observed()));
        }

        /// <summary>Lets the next call run, or stops waiting. Calling this again has no effect.</summary>
        public void Pass()
        {
            lock (queue._lock)
            {
                if (line.Current == this)
                {
                    line.Current = null;
                    Advance(line);
                }
                else
                {
                    line.Waiting.Remove(this);
                }
            }
        }

        /// <summary>Leaves the round and the line. Calling this again has no effect.</summary>
        public async Task LeaveAsync(bool hasCommitted)
        {
            if (Interlocked.Exchange(ref _hasLeft, true))
            {
                return;
            }

            if (!hasCommitted)
            {
                Round?.Close();
            }

            Pass();
            if (Round is not null)
            {
                await Round.LeaveAsync().ConfigureAwait(false);
            }

            lock (queue._lock)
            {
                line.Calls--;
                if (line.Calls == 0)
                {
                    queue._lines.Remove(line.Name);
                }
            }
        }
    }

    internal sealed class Line(string name)
    {
        public string Name => name;

        public SortedSet<Turn> Waiting { get; } = new(s_byTicket);

        public Turn? Current { get; set; }

        /// <summary>Gets or sets the number of calls that are waiting, running or committing.</summary>
        public int Calls { get; set; }

        /// <summary>Gets or sets the latest round. Only <see cref="Turn.Start"/> sets it.</summary>
        public LockRound? Round { get; set; }
    }
}
