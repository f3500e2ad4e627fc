using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Decides which locks the next run of a transaction needs, acquires them, and commits under them.</summary>
/// <remarks>
/// The first run takes no locks (Kung and Robinson, "On optimistic methods for concurrency control"). After a conflict, the call acquires
/// its named locks, or else the fair locks of the records that conflicted. After a second conflict, it also acquires
/// the locks of all its records. No other caller can then overtake it. If the first conflict was on a record that the
/// call only reads, the second run takes no locks either.
/// </remarks>
internal sealed class TransactionLocks(RedisStore store, TransactionOptions options)
{
    // A crashed instance blocks its records for this time. A short time is safe, because the commit checks the locks.
    private const int LockTtlSeconds = 3;

    private readonly long _start = Stopwatch.GetTimestamp();
    private readonly long _ticket = store.Queue.NextTicket();

    // The locks of the next run. Named locks come first, so that nobody holds a record while it waits for a named lock.
    private string[] _locks = [];
    private string? _awaitedLock;

    /// <summary>Gets the names of the caller's locks, sorted.</summary>
    public string[] NamedLocks { get; } = [.. options.Locks.Distinct().Order(StringComparer.Ordinal)];

    /// <summary>Queues the run that follows a refused commit. Returns null if that run needs no lock.</summary>
    public QueuedRun? QueueAfter(Commit? lastCommit)
    {
        if (_locks.Length == 0)
        {
            return null;
        }

        var candidates = NamedLocks.Length > 0 ? NamedLocks : _locks;
        var line = Array.Find(candidates, store.Queue.HasLine) ?? _locks[0];
        var run = new QueuedRun(_ticket, line, _locks, lastCommit!);
        store.Queue.Join(run);
        return run;
    }

    /// <summary>Waits until a run is the first in its line, and its round holds the locks.</summary>
    public async Task AcquireAsync(QueuedRun run, CancellationToken deadline, CancellationToken cancellationToken)
    {
        if (!run.Started.Task.IsCompleted)
        {
            await WaitInLineAsync(run, deadline, cancellationToken).ConfigureAwait(false);
        }

        if (run.Round!.Leases.Count == 0)
        {
            await AcquireInRedisAsync(run, cancellationToken).ConfigureAwait(false);
        }

        _awaitedLock = null;
        store.Queue.Prefetch(run);
    }

    /// <summary>Sends a commit. If it has a conflict, chooses the locks of the next run.</summary>
    public Task<CommitOutcome> CommitAsync(Commit commit, QueuedRun? run)
        => run is null ? CommitWithoutLocksAsync(commit) : CommitUnderLocksAsync(commit, run);

    public CoordinationException TimedOut()
    {
        if (_awaitedLock is null || !NamedLocks.Contains(_awaitedLock))
        {
            return new TransactionTimeoutException(options.Timeout);
        }

        return new LeaseNotAcquiredException(
            _awaitedLock,
            options.Timeout,
            "If the caller holds this lock, pass its lease in TransactionOptions.Leases instead.");
    }

    private static bool IsContested(string record, IReadOnlyList<string> conflicts)
        => conflicts.Contains(record) || conflicts.Contains(RecordType.LockOf(record));

    private static string[] LocksOf(IEnumerable<string> records)
        => [.. records.Select(RecordType.LockOf).Order(StringComparer.Ordinal)];

    private static IEnumerable<string> LocksOfWrittenRecords(Commit commit)
        => commit.Records.Where(commit.Writes.ContainsKey).Select(RecordType.LockOf);

    private async Task WaitInLineAsync(QueuedRun run, CancellationToken deadline, CancellationToken cancellationToken)
    {
        _awaitedLock = run.Line;
        var wait = store.Telemetry.BeginWait(run.Line, Activity.Current);
        try
        {
            await run.Started.Task.WaitAsync(deadline).ConfigureAwait(false);
            wait.End("acquired");
        }
        catch (OperationCanceledException)
        {
            wait.End(cancellationToken.IsCancellationRequested ? "cancelled" : "timeout");
            throw;
        }
    }

    private async Task AcquireInRedisAsync(QueuedRun run, CancellationToken cancellationToken)
    {
        // A lease's own timeout is not enough: it waits longer if Redis does not respond, and it follows the clock of a test.
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(TimeLeft() + TimeSpan.FromMilliseconds(50));
        try
        {
            foreach (var name in _locks)
            {
                _awaitedLock = name;
                var leaseOptions = new LeaseOptions
                {
                    Ttl = TimeSpan.FromSeconds(LockTtlSeconds),
                    WaitTimeout = TimeLeft(),
                    OnlyFencedWrites = true,
                    EvenIfFull = run.LastCommit.EvenIfFull,
                };
                var lease = await store.Leases.AcquireAsync(name, leaseOptions, limit.Token)
                    .AsReadAsync()
                    .ConfigureAwait(false);
                run.Round!.Leases.Add(lease);
            }
        }
        catch (Exception e) when (e is LeaseNotAcquiredException
            || (e is OperationCanceledException && limit.IsCancellationRequested))
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw TimedOut();
        }
    }

    private TimeSpan TimeLeft()
    {
        var left = options.Timeout - Stopwatch.GetElapsedTime(_start);
        return left > TimeSpan.Zero ? left : TimeSpan.Zero;
    }

    private async Task<CommitOutcome> CommitWithoutLocksAsync(Commit commit)
    {
        commit.FreeLocks.AddRange(NamedLocks.Concat(LocksOfWrittenRecords(commit)));

        // Only the first waiter of this instance queues in Redis, so check the local queue too.
        var busyLocks = commit.FreeLocks.FindAll(store.Queue.HasLine);
        var outcome = busyLocks.Count > 0
            ? new CommitOutcome(busyLocks)
            : await store.Storage.CommitAsync(commit).ConfigureAwait(false);
        if (outcome.IsApplied)
        {
            return outcome;
        }

        // Calls that only read a record do not conflict with each other, so one change of it must not make them all queue.
        var records = commit.Records
            .Where(key => IsContested(key, outcome.Conflicts))
            .Where(key => !commit.IsFirstRun || commit.Writes.ContainsKey(key));
        _locks = NamedLocks.Length > 0 ? NamedLocks : LocksOf(records);
        return outcome;
    }

    private async Task<CommitOutcome> CommitUnderLocksAsync(Commit commit, QueuedRun run)
    {
        if (commit.Partition != HashTag.Of(HashTag.OrDefault(_locks[0])))
        {
            // This run has chosen another partition, where a commit cannot check the locks.
            _locks = [];
            return new CommitOutcome(run.Locks);
        }

        var round = run.Round!;
        commit.Leases.AddRange(round.Leases);
        commit.FreeLocks.AddRange(LocksOfWrittenRecords(commit).Where(name => !round.Holds(name)));

        // A conflict on these keys may only mean that an earlier commit of the round has failed. More locks would not help.
        var inherited = commit.Reads.Keys.Where(round.HasWritten).ToList();
        var committing = round.CommitAsync(commit);
        store.Queue.Pass(run);

        var outcome = await committing.ConfigureAwait(false);
        if (!outcome.IsApplied && commit.Records.Except(inherited).Any(key => IsContested(key, outcome.Conflicts)))
        {
            _locks = [.. NamedLocks.Union(LocksOf(commit.Records))];
        }

        return outcome;
    }
}
