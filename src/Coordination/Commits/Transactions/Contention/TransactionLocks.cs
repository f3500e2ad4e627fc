using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Acquires the locks of a transaction as its <see cref="LockPlan"/> demands, and commits under them.</summary>
internal sealed class TransactionLocks(RedisStore store, TransactionOptions options)
{
    // A crashed instance blocks its records for this time. A short time is safe, because the commit checks the locks.
    private const int LockTtlSeconds = 3;

    private readonly Deadline _deadline = new(TimeProvider.System, options.Timeout);
    private readonly long _ticket = store.Queue.NextTicket();
    private string? _awaitedLock;

    public LockPlan Plan { get; private set; } = new([.. options.Locks.Distinct().Order(StringComparer.Ordinal)], Locks: []);

    /// <summary>Queues the run that follows a refused commit. Returns null if that run needs no lock.</summary>
    public QueuedRun? QueueAfter(Commit? lastCommit)
    {
        if (Plan.Locks.Length == 0)
        {
            return null;
        }

        var candidates = Plan.Named.Length > 0 ? Plan.Named : Plan.Locks;
        var line = Array.Find(candidates, store.Queue.HasLine) ?? Plan.Locks[0];
        var run = new QueuedRun(_ticket, line, Plan.Locks, lastCommit!);
        store.Queue.Join(run);
        return run;
    }

    /// <summary>Waits until the transaction is the first in the queue, and this instance holds its locks.</summary>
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
    public async Task<CommitOutcome> CommitAsync(Commit commit, QueuedRun? run)
    {
        // A conflict on these keys may only mean that an earlier commit of the round has failed. More locks would not help.
        var inherited = run is null ? [] : commit.Reads.Keys.Where(run.Round!.HasWritten).ToList();
        var sending = run is null ? SendWithoutLocksAsync(commit) : SendUnderLocksAsync(commit, run);
        var outcome = await sending.ConfigureAwait(false);
        if (!outcome.IsApplied)
        {
            Plan = Plan.Next(commit, [.. outcome.Conflicts.Except(inherited)]);
        }

        return outcome;
    }

    public CoordinationException TimedOut()
    {
        if (_awaitedLock is null || !Plan.Named.Contains(_awaitedLock))
        {
            return new TransactionTimeoutException(options.Timeout);
        }

        return new LeaseNotAcquiredException(
            _awaitedLock,
            options.Timeout,
            "If the caller holds this lock, pass its lease in TransactionOptions.Leases instead.");
    }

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
        limit.CancelAfter(_deadline.Remaining + TimeSpan.FromMilliseconds(50));
        try
        {
            foreach (var name in Plan.Locks)
            {
                _awaitedLock = name;
                var leaseOptions = new LeaseOptions
                {
                    Ttl = TimeSpan.FromSeconds(LockTtlSeconds),
                    WaitTimeout = _deadline.Remaining,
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

    private Task<CommitOutcome> SendWithoutLocksAsync(Commit commit)
    {
        commit.FreeLocks.AddRange(Plan.Named.Concat(LocksOfWrittenRecords(commit)));

        // Only the first waiter of this instance queues in Redis, so check the local queue too.
        var busyLocks = commit.FreeLocks.FindAll(store.Queue.HasLine);
        return busyLocks.Count > 0 ? Task.FromResult(new CommitOutcome(busyLocks)) : store.Storage.CommitAsync(commit);
    }

    private Task<CommitOutcome> SendUnderLocksAsync(Commit commit, QueuedRun run)
    {
        if (!Plan.Fits(commit))
        {
            return Task.FromResult(new CommitOutcome(run.Locks));
        }

        var round = run.Round!;
        commit.Leases.AddRange(round.Leases);
        commit.FreeLocks.AddRange(LocksOfWrittenRecords(commit).Where(name => !round.Holds(name)));
        var committing = round.CommitAsync(commit);
        store.Queue.Pass(run);
        return committing;
    }
}
