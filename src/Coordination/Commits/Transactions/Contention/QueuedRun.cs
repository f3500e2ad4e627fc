using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>
/// One run of a transaction's function under locks. It owns a place in the <see cref="TransactionQueue"/> and a share in a
/// <see cref="LockRound"/>. <see cref="AcquireAsync"/> acquires both, and <see cref="DisposeAsync"/> releases both.
/// </summary>
/// <param name="store">The store.</param>
/// <param name="plan">The locks that the run needs.</param>
/// <param name="lastCommit">The refused commit of the previous run. This run will probably read the same keys.</param>
/// <param name="deadline">The token that is cancelled when the call times out, or the caller cancels it.</param>
internal sealed class QueuedRun(RedisStore store, LockPlan plan, Commit lastCommit, CancellationToken deadline) : IAsyncDisposable
{
    // A crashed instance blocks its records for this time. A short time is safe, because the commit checks the locks.
    private const int LockTtlSeconds = 3;

    private bool _isDisposed;

    public LockPlan Plan => plan;

    public Commit LastCommit => lastCommit;

    /// <summary>Gets the lock for which the run queues. It is the first lock, because waiting out of order could deadlock.</summary>
    public string Line => plan.Locks[0];

    // A function may block its thread, so it must not run on the thread of the previous call.
    public TaskCompletionSource Started { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Gets or sets the round that the queue has assigned to this run; null while it waits.</summary>
    public LockRound? Round { get; set; }

    /// <summary>Gets or sets a value indicating whether the run has succeeded. Otherwise, its disposal closes the round.</summary>
    public bool HasCommitted { get; set; }

    /// <summary>Joins the queue. Then waits until the run is the first in its line, and this instance holds its locks.</summary>
    public async Task AcquireAsync(Deadline timeLimit, CancellationToken cancellationToken)
    {
        store.Queue.Join(this);
        var awaitedLock = Line;
        try
        {
            await WaitInLineAsync(cancellationToken).ConfigureAwait(false);
            foreach (var name in plan.Locks.Where(name => !Round!.Holds(name)))
            {
                awaitedLock = name;
                await AcquireInRedisAsync(name, timeLimit.Remaining, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is LeaseNotAcquiredException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (!plan.Named.Contains(awaitedLock))
            {
                throw new TransactionTimeoutException(timeLimit.Timeout);
            }

            throw new LeaseNotAcquiredException(
                awaitedLock,
                timeLimit.Timeout,
                "If the caller holds this lock, pass its lease in RedisTransactionOptions.Leases instead.");
        }

        store.Queue.Prefetch(this);
    }

    /// <summary>Sends a commit under the locks, and starts the next run without waiting for the reply.</summary>
    public Task<CommitOutcome> CommitAsync(Commit commit)
    {
        if (!plan.Fits(commit))
        {
            return Task.FromResult<CommitOutcome>(new CommitOutcome.Conflict([.. plan.Locks]));
        }

        var committing = Round!.CommitAsync(commit);
        store.Queue.Pass(this);
        return committing;
    }

    /// <summary>Releases the place and the locks at the deadline, even if the function still blocks its thread.</summary>
    public CancellationTokenRegistration ReleaseAtDeadline() => deadline.Register(() => _ = DisposeAsync().AsTask());

    public async ValueTask DisposeAsync()
    {
        if (!Interlocked.Exchange(ref _isDisposed, true))
        {
            await store.Queue.LeaveAsync(this).WaitAsync(deadline).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task WaitInLineAsync(CancellationToken cancellationToken)
    {
        if (Started.Task.IsCompleted)
        {
            return;
        }

        var wait = store.Telemetry.BeginWait(Line, Activity.Current);
        try
        {
            await Started.Task.WaitAsync(deadline).ConfigureAwait(false);
            wait.End("acquired");
        }
        catch (OperationCanceledException)
        {
            wait.End(cancellationToken.IsCancellationRequested ? "cancelled" : "timeout");
            throw;
        }
    }

    private async Task AcquireInRedisAsync(string name, TimeSpan timeout, CancellationToken cancellationToken)
    {
        // A lease's own timeout is not enough: it waits longer if Redis does not respond, and it follows the clock of a test.
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(timeout + TimeSpan.FromMilliseconds(50));
        var options = new LeaseOptions
        {
            Ttl = TimeSpan.FromSeconds(LockTtlSeconds),
            WaitTimeout = timeout,

            // The commit checks the lease. Replicas that acknowledge the commit have the lease too.
            Durability = Durability.Memory,
            OnlyFencedWrites = true,
            EvenIfFull = lastCommit.EvenIfFull,
        };
        var lease = await store.Leases.AcquireAsync(name, options, limit.Token).AsReadAsync().ConfigureAwait(false);
        Round!.Leases.Add(lease);
    }
}
