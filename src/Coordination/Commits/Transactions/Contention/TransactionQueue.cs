using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Queues the transactions of one instance after a conflict, in one line for each lock. Safe for concurrent use.</summary>
/// <remarks>For each lock, only one transaction at a time waits in Redis or runs its function.</remarks>
internal sealed class TransactionQueue(IStorage storage)
{
    private const int MaxPrefetchedRuns = 128;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Line> _lines = [];
    private long _lastTicket;

    public long NextTicket() => Interlocked.Increment(ref _lastTicket);

    /// <summary>Sends the commit of a run that holds no lock, unless it would overtake a waiter of this instance.</summary>
    public Task<CommitOutcome> CommitWithoutLocksAsync(Commit commit)
    {
        // Redis cannot check this, because only the first waiter of this instance queues there.
        var busyLocks = commit.FreeLocks.FindAll(HasLine);
        if (busyLocks.Count > 0)
        {
            return Task.FromResult<CommitOutcome>(new CommitOutcome.Conflict([.. busyLocks]));
        }

        return storage.CommitAsync(commit);
    }

    /// <summary>Queues a transaction for the lock that it needs. The caller must later call <see cref="LeaveAsync"/>.</summary>
    public void Join(QueuedRun run)
    {
        lock (_lock)
        {
            var line = _lines.GetValueOrDefault(run.Line) ?? new Line();
            _lines[run.Line] = line;
            line.Runs++;
            line.Waiting.Add(run.Plan.Ticket, run);
            StartNext(line);
        }
    }

    /// <summary>Reads the keys of a run and of the next ones together, unless an earlier run has done so.</summary>
    public void Prefetch(QueuedRun run)
    {
        var cache = run.Round!.Cache;
        List<Address> keys = [.. run.LastCommit.Reads.Keys];
        if (keys.TrueForAll(cache.Contains))
        {
            return;
        }

        lock (_lock)
        {
            var next = _lines[run.Line].Waiting.Values.Take(MaxPrefetchedRuns);
            keys.AddRange(next.SelectMany(waiter => waiter.LastCommit.Reads.Keys));
        }

        // The spans of these reads do not belong in the trace of this call.
        _ = Background.Start(() => keys.ConvertAll(key => cache.GetAsync(key).Observed()));
    }

    /// <summary>Starts the next run, or ends the wait of this one. Calling this again has no effect.</summary>
    public void Pass(QueuedRun run)
    {
        lock (_lock)
        {
            var line = _lines[run.Line];
            line.Waiting.Remove(run.Plan.Ticket);
            if (line.Current == run)
            {
                line.Current = null;
                StartNext(line);
            }
        }
    }

    /// <summary>Removes a transaction from the queue, and ends its use of the locks.</summary>
    public async Task LeaveAsync(QueuedRun run)
    {
        bool isLastOfRound;
        lock (_lock)
        {
            // The next run must join the round first. Otherwise, this one would release the locks.
            run.Round?.IsClosed |= !run.HasCommitted;
            Pass(run);
            isLastOfRound = run.Round?.Leave() == true;
        }

        if (isLastOfRound)
        {
            await run.Round!.ReleaseAsync().ConfigureAwait(false);
        }

        lock (_lock)
        {
            var line = _lines[run.Line];
            line.Runs--;
            if (line.Runs == 0)
            {
                _lines.Remove(run.Line);
            }
        }
    }

    private bool HasLine(string name)
    {
        lock (_lock)
        {
            return _lines.ContainsKey(name);
        }
    }

    /// <summary>Starts the oldest waiter. It shares the locks of the current round if it can, or else begins a new round.</summary>
    private void StartNext(Line line)
    {
        if (line.Current is not null || line.Waiting.Count == 0)
        {
            return;
        }

        var run = line.Waiting.Values.First();
        line.Waiting.Remove(run.Plan.Ticket);
        line.Current = run;
        if (line.Round?.TryAdmit(run) != true)
        {
            line.Round = new LockRound(storage, run.LastCommit.Durability, Interlocked.Read(ref _lastTicket));
        }

        run.Round = line.Round;
        run.Started.SetResult();
    }

    private sealed class Line
    {
        public SortedDictionary<long, QueuedRun> Waiting { get; } = [];

        public QueuedRun? Current { get; set; }

        /// <summary>Gets or sets the number of runs that are waiting, running or committing.</summary>
        public int Runs { get; set; }

        public LockRound? Round { get; set; }
    }
}
