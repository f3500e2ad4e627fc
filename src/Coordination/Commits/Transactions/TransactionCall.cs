using System.Runtime.ExceptionServices;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One call of <c>TransactAsync</c>: it runs the function until Redis accepts the commit of a run.</summary>
/// <param name="store">The store.</param>
/// <param name="function">The transaction's function.</param>
/// <param name="options">The options.</param>
/// <param name="work">The attempt of the handler, job or request that has made the call; null if there is none.</param>
/// <param name="kind">The relation of the call to that attempt.</param>
internal sealed class TransactionCall<T>(
    RedisStore store,
    Func<Transaction, Task<T>> function,
    TransactionOptions options,
    UnitOfWork? work,
    CommitKind kind)
{
    // Redis runs no other command during a commit.
    private const int MaxChanges = 10_000;

    private readonly TransactionLocks _locks = new(store, options);
    private Commit? _lastCommit;
    private T _result = default!;

    /// <summary>Runs the function until it has committed, and returns its result.</summary>
    public async Task<T> RunAsync(CancellationToken cancellationToken)
    {
        var telemetry = new TransactionTelemetry(_locks.Plan.Named, kind);
        try
        {
            await RunUntilCommittedAsync(cancellationToken).ConfigureAwait(false);
            telemetry.End(_lastCommit, failure: null);
            return _result;
        }
        catch (Exception e)
        {
            telemetry.End(_lastCommit, e);
            throw;
        }
    }

    private async Task RunUntilCommittedAsync(CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(options.Timeout);
        try
        {
            var hasCommitted = false;
            while (!hasCommitted)
            {
                deadline.Token.ThrowIfCancellationRequested();
                hasCommitted = _locks.QueueAfter(_lastCommit) is { } queued
                    ? await TryCommitUnderLocksAsync(queued, deadline.Token, cancellationToken).ConfigureAwait(false)
                    : await TryCommitAsync(queued: null, deadline.Token, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException e) when (e.CancellationToken == deadline.Token)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw _locks.TimedOut();
        }
        catch (RedisServerException e)
        {
            throw new TransactionRejectedException(e);
        }
    }

    private async Task<bool> TryCommitUnderLocksAsync(QueuedRun queued, CancellationToken deadline, CancellationToken cancellationToken)
    {
        var hasCommitted = false;
        try
        {
            await _locks.AcquireAsync(queued, deadline, cancellationToken).ConfigureAwait(false);
            hasCommitted = await TryCommitAsync(queued, deadline, cancellationToken).ConfigureAwait(false);
            return hasCommitted;
        }
        finally
        {
            await store.Queue.LeaveAsync(queued, hasCommitted)
                .WaitAsync(deadline)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Runs the function once, and commits.</summary>
    /// <returns>false if the function must run again.</returns>
    private async Task<bool> TryCommitAsync(QueuedRun? queued, CancellationToken deadline, CancellationToken cancellationToken)
    {
        var commit = new Commit
        {
            Kind = kind,
            Durability = options.Durability,
            MayExceedMemory = options.EvenIfFull || work is { MayExceedMemory: true },
            EarlierRuns = _lastCommit is null ? 0 : _lastCommit.EarlierRuns + 1,
        };
        _lastCommit = commit;
        var transaction = new Transaction(store, commit, queued?.Round!.Cache ?? new ReadCache(store.Storage));

        ExceptionDispatchInfo? error;
        try
        {
            using (LeaveAtDeadline(queued, deadline))
            {
                error = await RunFunctionAsync(transaction).WaitAsync(deadline).ConfigureAwait(false);
            }

            deadline.ThrowIfCancellationRequested();

            var isApplied = await CommitAsync(commit, queued, cancellationToken).ConfigureAwait(false);
            transaction.EndSpans(isSent: isApplied);
            if (!isApplied)
            {
                return false;
            }
        }
        catch (Exception e)
        {
            transaction.Close();
            transaction.EndSpans(isSent: false, e);
            throw;
        }

        error?.Throw();
        return true;
    }

    // The next call must not wait for a function that blocks its thread beyond the timeout.
    private CancellationTokenRegistration LeaveAtDeadline(QueuedRun? queued, CancellationToken deadline)
        => queued is null ? default : deadline.Register(() => _ = store.Queue.LeaveAsync(queued, hasCommitted: false));

    private async Task<bool> CommitAsync(Commit commit, QueuedRun? queued, CancellationToken cancellationToken)
    {
        var committing = _locks.CommitAsync(commit, queued).Observed();
        if (kind == CommitKind.Final)
        {
            work?.SentCommit = committing;
        }

        var outcome = await committing.WaitAsync(cancellationToken).ConfigureAwait(false);
        if (outcome.LostLease is { } lost && options.Leases.Contains(lost))
        {
            throw lost.ReportFenceRejection();
        }

        work?.ThrowIfFenced(outcome);
        return outcome.IsApplied;
    }

    /// <summary>Runs the function, and returns its exception if it throws one.</summary>
    /// <remarks>
    /// The exception may come from inconsistent reads, so it is thrown only if the commit finds the values unchanged.
    /// </remarks>
    private async Task<ExceptionDispatchInfo?> RunFunctionAsync(Transaction transaction)
    {
        transaction.Begin();
        UseLocks(transaction);
        var error = await TryAsync(CollectChangesAsync).ConfigureAwait(false);

        // An exception also reveals what the function has read, so it needs the fences too.
        var fenceError = await TryAsync(FenceAsync).ConfigureAwait(false);
        transaction.Close();
        return fenceError ?? error;

        async Task<ExceptionDispatchInfo?> TryAsync(Func<Transaction, Task> step)
        {
            var failure = await TransactionFunction.TryRunAsync(() => step(transaction)).ConfigureAwait(false);
            if (failure is not null)
            {
                transaction.DiscardChanges();
            }

            return failure;
        }
    }

    private void UseLocks(Transaction transaction)
    {
        foreach (var name in _locks.Plan.Named)
        {
            transaction.Use(HashTag.OrDefault(name));
        }

        foreach (var lease in options.Leases)
        {
            if (store.Storage.KeyOf(lease) is { } key)
            {
                transaction.Use(key);
                transaction.Commit.Leases.Add(lease);
            }
        }
    }

    /// <summary>Calls the function, and adds the checks and writes of the library.</summary>
    private async Task CollectChangesAsync(Transaction transaction)
    {
        _result = await function(transaction).ConfigureAwait(false);
        await transaction.CompleteAsync().ConfigureAwait(false);
        var commit = transaction.Commit;
        if (commit.Writes.Count + commit.Changes.Count > MaxChanges)
        {
            throw new InvalidOperationException(
                $"A transaction can make at most {MaxChanges} changes. Divide the work into several.");
        }

        if (commit.HasChanges)
        {
            work?.Guard(commit);
        }

        foreach (var layout in commit.Layouts)
        {
            await store.Storage.EnsureAsync(layout, store: true).ConfigureAwait(false);
        }
    }

    /// <summary>Checks and raises the fences of the caller's leases that the commit script cannot check.</summary>
    private async Task FenceAsync(Transaction transaction)
    {
        foreach (var lease in options.Leases)
        {
            if (!transaction.Commit.Leases.Contains(lease))
            {
                await transaction.FenceAsync(lease).ConfigureAwait(false);
            }
        }
    }
}
