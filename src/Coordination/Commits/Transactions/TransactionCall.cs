using System.Collections.Immutable;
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
/// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
internal sealed class TransactionCall<T>(
    RedisStore store,
    Func<Transaction, Task<T>> function,
    RedisTransactionOptions options,
    UnitOfWork? work,
    CommitKind kind,
    CancellationToken cancellationToken)
{
    // Only a history that keeps growing faster than it is replayed, or keeps being replaced, needs this many replays.
    private const int MaxReplaysOfRecord = 10;

    private ImmutableList<string> _replayedKeys = [];
    private ImmutableDictionary<string, Replay> _replays = ImmutableDictionary<string, Replay>.Empty;
    private (RecordType Type, string Id)[] _longHistories = [];
    private Deadline _timeLimit;
    private LockPlan _plan = new(store.Queue.NextTicket(), Sorted(options.Locks), Locks: []);
    private Commit? _lastCommit;
    private T _result = default!;

    /// <summary>Runs the function until it has committed, and returns its result.</summary>
    public async Task<T> RunAsync()
    {
        var telemetry = new TransactionTelemetry(_plan.Named, kind);
        try
        {
            while (!await TryCommitInTimeAsync().ConfigureAwait(false))
            {
                await ReplayLongHistoriesAsync().ConfigureAwait(false);
            }

            telemetry.End(_lastCommit, failure: null);
            return _result;
        }
        catch (RedisServerException e)
        {
            var rejection = new TransactionRejectedException(e);
            telemetry.End(_lastCommit, rejection);
            throw rejection;
        }
        catch (Exception e)
        {
            telemetry.End(_lastCommit, e);
            throw;
        }
    }

    private static string[] Sorted(IEnumerable<string> names) => names.Any() ? [.. names.Distinct().Order(StringComparer.Ordinal)] : [];

    /// <summary>Runs the function until it commits, or until the timeout.</summary>
    /// <returns>false if the function needs a history that is too long to replay inside the transaction.</returns>
    private async Task<bool> TryCommitInTimeAsync()
    {
        _timeLimit = new Deadline(TimeProvider.System, options.Timeout);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(options.Timeout);
        try
        {
            var hasCommitted = false;
            while (!hasCommitted && _longHistories.Length == 0)
            {
                deadline.Token.ThrowIfCancellationRequested();
                hasCommitted = _plan.Locks.Length > 0
                    ? await TryCommitUnderLocksAsync(deadline.Token).ConfigureAwait(false)
                    : await TryCommitAsync(queued: null, deadline.Token).ConfigureAwait(false);
            }

            return hasCommitted;
        }
        catch (OperationCanceledException e) when (e.CancellationToken == deadline.Token)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw new TransactionTimeoutException(options.Timeout);
        }
    }

    private async Task ReplayLongHistoriesAsync()
    {
        foreach (var (type, id) in _longHistories)
        {
            var key = type.KeyOf(id);
            if (_replayedKeys.Count(replayed => replayed == key) == MaxReplaysOfRecord)
            {
                throw new TransactionTimeoutException(options.Timeout);
            }

            _replayedKeys = _replayedKeys.Add(key);
            var replaying = store.Replays.RunAsync(type, id, _replays.GetValueOrDefault(key, Replay.None));
            var replay = await replaying.WaitAsync(cancellationToken).ConfigureAwait(false);
            _replays = _replays.SetItem(key, replay);
        }

        _longHistories = [];
    }

    private async Task<bool> TryCommitUnderLocksAsync(CancellationToken deadline)
    {
        var queued = new QueuedRun(store, _plan, _lastCommit!, deadline);
        await using (queued.ConfigureAwait(false))
        {
            await queued.AcquireAsync(_timeLimit, cancellationToken).ConfigureAwait(false);
            queued.HasCommitted = await TryCommitAsync(queued, deadline).ConfigureAwait(false);
            return queued.HasCommitted;
        }
    }

    /// <summary>Runs the function once, and commits.</summary>
    /// <returns>false if the function must run again.</returns>
    private async Task<bool> TryCommitAsync(QueuedRun? queued, CancellationToken deadline)
    {
        var commit = new Commit
        {
            Kind = kind,
            IsMainChange = kind is CommitKind.Plain or CommitKind.Final,
            Durability = options.Durability,
            MayExceedMemory = options.EvenIfFull || work is { MayExceedMemory: true },
            EarlierRuns = _lastCommit is null ? 0 : _lastCommit.EarlierRuns + 1,
        };
        _lastCommit = commit;
        var transaction = new Transaction(store, commit, queued?.Round!.Cache ?? new ReadCache(store.Storage))
        {
            Replays = _replays,
            Work = work,
        };

        ExceptionDispatchInfo? error;
        try
        {
            using (queued?.ReleaseAtDeadline())
            {
                error = await RunFunctionAsync(transaction).WaitAsync(deadline).ConfigureAwait(false);
            }

            deadline.ThrowIfCancellationRequested();

            // A read that needs a long history has failed. Even if the function has caught that, it must run again.
            _longHistories = transaction.Records.CopyLongHistories();
            var isApplied = _longHistories.Length == 0 && await CommitAsync(commit, queued).ConfigureAwait(false);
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

    /// <summary>Sends a commit. If it has a conflict, chooses the locks of the next run and returns false.</summary>
    private async Task<bool> CommitAsync(Commit commit, QueuedRun? queued)
    {
        commit.FreeLocks.AddRange(_plan.Named);
        foreach (var key in commit.Records)
        {
            if (commit.Writes.ContainsKey(key))
            {
                commit.FreeLocks.Add(RecordType.LockOf(key));
            }
        }

        // A conflict on these keys may only mean that an earlier commit of the round has failed. More locks would not help.
        Address[] inherited = queued is null ? [] : [.. commit.Reads.Keys.Where(queued.Round!.HasWritten)];
        var committing = queued?.CommitAsync(commit) ?? store.Queue.CommitWithoutLocksAsync(commit);
        if (kind == CommitKind.Final)
        {
            work?.SentCommit = committing;
        }

        var outcome = await committing.ObservedWaitAsync(cancellationToken).ConfigureAwait(false);
        store.Owners.NoteOutcome(commit, outcome);
        if (outcome.IsApplied)
        {
            return true;
        }

        _plan = _plan.Next(commit, [.. ConflictsOf(outcome).Except(inherited)]);
        return false;
    }

    /// <summary>Returns the keys and locks that have made a commit fail. Throws if another run would not help.</summary>
    private IReadOnlyList<Address> ConflictsOf(CommitOutcome outcome)
    {
        if (outcome is CommitOutcome.Conflict fenced)
        {
            work?.ThrowIfFenced(fenced);
        }

        return outcome switch
        {
            CommitOutcome.Conflict conflict => conflict.Places,
            CommitOutcome.LostLease { Lease: var lost } when options.Leases.Contains(lost) => throw lost.ReportFenceRejection(),
            CommitOutcome.ExpiringKey expiring => throw RecordWrite.CreateExpiryException(expiring.Key),
            CommitOutcome.LostLease or CommitOutcome.Success => [],
        };
    }

    /// <summary>Runs the function, and returns its exception if it throws one.</summary>
    /// <remarks>
    /// The exception may come from inconsistent reads, so it is thrown only if the commit finds the values unchanged.
    /// </remarks>
    private async Task<ExceptionDispatchInfo?> RunFunctionAsync(Transaction transaction)
    {
        UseLocks(transaction);
        ExceptionDispatchInfo? error = null;
        try
        {
            _result = await transaction.CallAsync(function, transaction).ConfigureAwait(false);
            await CompleteAsync(transaction).ConfigureAwait(false);
        }
        catch (Exception e) when (TransactionFunction.MayDependOnReads(e))
        {
            error = ExceptionDispatchInfo.Capture(e);
            transaction.DiscardChanges();
        }

        // Check the leases even if the function has thrown. Otherwise, a former holder could get an exception that is based on
        // a later holder's data.
        try
        {
            await FenceAsync(transaction).ConfigureAwait(false);
            await transaction.Names.ClaimInFirstPartitionAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (TransactionFunction.MayDependOnReads(e))
        {
            error = ExceptionDispatchInfo.Capture(e);
            transaction.DiscardChanges();
        }

        transaction.Close();
        return error;
    }

    private void UseLocks(Transaction transaction)
    {
        foreach (var name in _plan.Named)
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

    /// <summary>Adds the checks and writes of the library.</summary>
    private async Task CompleteAsync(Transaction transaction)
    {
        await transaction.CompleteAsync().ConfigureAwait(false);
        var commit = transaction.Commit;
        if (commit.HasChanges)
        {
            work?.Guard(commit);
        }

        foreach (var layout in commit.Layouts)
        {
            await store.Storage.EnsureAsync(layout, store: true).ConfigureAwait(false);
        }

        if (commit.HasChanges)
        {
            await store.Written.Remembering.ConfigureAwait(false);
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
