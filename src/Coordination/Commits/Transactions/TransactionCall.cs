using System.Diagnostics;
using System.Runtime.ExceptionServices;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One call of <c>TransactAsync</c>: it runs the function, commits, and queues for a lock only after a conflict.</summary>
/// <remarks>
/// The first run takes no locks (Kung and Robinson, "On optimistic methods for concurrency control"). After a conflict, the call acquires
/// its named locks, or else the fair locks of the records that conflicted. After a second conflict, it also acquires
/// the locks of all its records. No other caller can then overtake it. If the first conflict was on a record that the
/// call only reads, the second run takes no locks either.
/// </remarks>
internal sealed class TransactionCall<T>(
    RedisStore store,
    Func<Transaction, Task<T>> function,
    TransactionOptions options)
{
    // Redis runs no other command during a commit.
    private const int MaxChanges = 10_000;

    // A crashed process blocks its records for this time. A short time is safe, because the commit checks the locks.
    private const int LockTtlSeconds = 3;

    private readonly long _start = Stopwatch.GetTimestamp();
    private readonly long _ticket = store.Queue.NextTicket();

    // The locks of the next run. Named locks come first, so that nobody holds a record while it waits for a named lock.
    private string[] _locks = [];
    private string? _awaitedLock;
    private T _result = default!;

    /// <summary>Gets the names of the caller's locks, sorted.</summary>
    public string[] NamedLocks { get; } = options.Locks.Count == 0
        ? []
        : [.. options.Locks.Distinct().Order(StringComparer.Ordinal)];

    /// <summary>Gets the attempt of the handler, job or request that has made the call; null if there is none.</summary>
    public UnitOfWork? Work { get; init; }

    /// <summary>Gets a value indicating whether the call is a final commit, or changes only the library's own keys.</summary>
    public bool UsesMarks { get; init; }

    /// <summary>Gets the number of times that the function has started.</summary>
    public int Runs { get; private set; }

    /// <summary>Gets the latest run of the function; null before the first.</summary>
    public Transaction? LastRun { get; private set; }

    private bool MayExceedMemory => options.EvenIfFull || Work is { MayExceedMemory: true };

    /// <summary>Runs the function until it has committed, and returns its result.</summary>
    public async Task<T> RunAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(options.Timeout);
        try
        {
            var hasCommitted = false;
            while (!hasCommitted)
            {
                deadline.Token.ThrowIfCancellationRequested();
                hasCommitted = _locks.Length == 0
                    ? await TryCommitAsync(turn: null, deadline.Token, cancellationToken).ConfigureAwait(false)
                    : await TryCommitUnderLocksAsync(deadline.Token, cancellationToken).ConfigureAwait(false);
            }

            return _result;
        }
        catch (OperationCanceledException e) when (e.CancellationToken == deadline.Token)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw TimedOut();
        }
        catch (RedisServerException e)
        {
            throw new TransactionRejectedException(e);
        }
        catch (CoordinationException e) when (e.Outcome != WriteOutcome.NotApplied && _result is not null)
        {
            options.OnPossiblyApplied?.Invoke(_result);
            throw;
        }
    }

    private CoordinationException TimedOut()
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

    private async Task<bool> TryCommitUnderLocksAsync(CancellationToken deadline, CancellationToken cancellationToken)
    {
        var candidates = NamedLocks.Length > 0 ? NamedLocks : _locks;
        var name = Array.Find(candidates, store.Queue.HasLine) ?? _locks[0];
        var turn = store.Queue.Join(name, _ticket, LastRun!.Commit.Reads.Keys, _locks, options.Durability);
        var hasCommitted = false;
        try
        {
            await WaitForTurnAsync(turn, name, deadline, cancellationToken).ConfigureAwait(false);
            if (turn.MustAcquire)
            {
                await AcquireAsync(turn.Round!, cancellationToken).ConfigureAwait(false);
            }

            _awaitedLock = null;
            turn.Prefetch();
            hasCommitted = await TryCommitAsync(turn, deadline, cancellationToken).ConfigureAwait(false);
            return hasCommitted;
        }
        finally
        {
            await turn.LeaveAsync(hasCommitted)
                .WaitAsync(deadline)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task WaitForTurnAsync(
        TransactionQueue.Turn turn,
        string name,
        CancellationToken deadline,
        CancellationToken cancellationToken)
    {
        if (turn.Started.Task.IsCompleted)
        {
            return;
        }

        _awaitedLock = name;
        var wait = store.Telemetry.BeginWait(name, Activity.Current);
        try
        {
            await turn.Started.Task.WaitAsync(deadline).ConfigureAwait(false);
            wait.End("acquired");
        }
        catch (OperationCanceledException)
        {
            wait.End(cancellationToken.IsCancellationRequested ? "cancelled" : "timeout");
            throw;
        }
    }

    private async Task AcquireAsync(LockRound round, CancellationToken cancellationToken)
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
                    EvenIfFull = LastRun!.Commit.EvenIfFull,
                };
                var lease = await store.Leases.AcquireAsync(name, leaseOptions, limit.Token)
                    .AsReadAsync()
                    .ConfigureAwait(false);
                round.Leases.Add(lease);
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

    /// <summary>Runs the function once, and commits.</summary>
    /// <returns>false if the function must run again.</returns>
    private async Task<bool> TryCommitAsync(
        TransactionQueue.Turn? turn,
        CancellationToken deadline,
        CancellationToken cancellationToken)
    {
        Runs++;
        var commit = new Commit
        {
            Durability = options.Durability,
            MayExceedMemory = MayExceedMemory,
            IsFirstRun = Runs == 1,
        };
        var cache = turn?.Round!.Cache ?? new ReadCache(key => ReadWithoutLocksAsync(key, commit));
        var transaction = new Transaction(store, commit, cache);
        LastRun = transaction;

        ExceptionDispatchInfo? error;
        try
        {
            using (LeaveAtDeadline(turn, deadline))
            {
                error = await RunFunctionAsync(transaction).WaitAsync(deadline).ConfigureAwait(false);
            }

            deadline.ThrowIfCancellationRequested();

            var isApplied = await CommitAsync(commit, turn, cancellationToken).ConfigureAwait(false);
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
        if (commit.HasChanges && Work?.FaultAfterWrite?.Invoke() is { } fault)
        {
            throw fault;
        }

        return true;
    }

    // The next call must not wait for a function that blocks its thread beyond the timeout.
    private static CancellationTokenRegistration LeaveAtDeadline(
        TransactionQueue.Turn? turn,
        CancellationToken deadline)
    {
        if (turn is null)
        {
            return default;
        }

        return deadline.UnsafeRegister(_ => _ = turn.LeaveAsync(hasCommitted: false), state: null);
    }

    private Task<bool> CommitAsync(Commit commit, TransactionQueue.Turn? turn, CancellationToken cancellationToken)
    {
        var committing = turn is null ? CommitWithoutLocksAsync(commit) : CommitUnderLocksAsync(commit, turn);
        if (!cancellationToken.CanBeCanceled)
        {
            return committing;
        }

        if (UsesMarks)
        {
            Work?.SentCommit = committing;
        }

        return committing.Observed().WaitAsync(cancellationToken);
    }

    private Task<StoredValue> ReadWithoutLocksAsync(string key, Commit commit)
    {
        // While this process holds a record's lock, Redis has an outdated value, and a run that writes the record must queue anyway.
        if (commit.IsFirstRun && store.Queue.Peek(key) is { } value)
        {
            commit.MayHaveUncommittedReads = true;
            return value;
        }

        return store.Storage.ReadAsync(key, CancellationToken.None);
    }

    private async Task<bool> CommitWithoutLocksAsync(Commit commit)
    {
        RequireFreeLocks(commit);

        // Only the first waiter of this process queues in Redis, so check the local queue too.
        IReadOnlyList<string> conflicts = commit.FreeLocks.FindAll(store.Queue.HasLine);
        if (conflicts.Count == 0)
        {
            var outcome = await store.Storage.CommitAsync(commit).ConfigureAwait(false);
            if (outcome.IsApplied)
            {
                return true;
            }

            if (outcome.LostLease is { } lost)
            {
                throw lost.ReportFenceRejection();
            }

            ThrowIfFenced(outcome);
            conflicts = outcome.Conflicts;
        }

        if (NamedLocks.Length > 0)
        {
            _locks = NamedLocks;
            return false;
        }

        // Calls that only read a record do not conflict with each other, so one change of it must not make them all take turns.
        var records = commit.Records
            .Where(key => IsContested(key, conflicts))
            .Where(key => Runs > 1 || commit.Writes.ContainsKey(key));
        _locks = LocksOf(records);
        return false;
    }

    private async Task<bool> CommitUnderLocksAsync(Commit commit, TransactionQueue.Turn turn)
    {
        var round = turn.Round!;
        if (commit.Partition != HashTag.Of(HashTag.OrDefault(_locks[0])))
        {
            // This run has chosen another partition, where a commit cannot check the locks.
            _locks = [];
            return false;
        }

        commit.Leases.AddRange(round.Leases);
        RequireFreeLocks(commit);

        // A conflict on these keys may only mean that an earlier commit of the round has failed. More locks would not help.
        var inherited = commit.Reads.Keys.Where(round.HasWritten).ToList();
        var committing = round.CommitAsync(commit);
        turn.Pass();

        var outcome = await committing.ConfigureAwait(false);
        if (outcome.LostLease is { } lost && !round.Leases.Contains(lost))
        {
            throw lost.ReportFenceRejection();
        }

        ThrowIfFenced(outcome);
        if (!outcome.IsApplied && commit.Records.Except(inherited).Any(key => IsContested(key, outcome.Conflicts)))
        {
            _locks = [.. NamedLocks.Union(LocksOf(commit.Records))];
        }

        return outcome.IsApplied;
    }

    private static bool IsContested(string record, IReadOnlyList<string> conflicts)
        => conflicts.Contains(record) || conflicts.Contains(RecordType.LockOf(record));

    private static string[] LocksOf(IEnumerable<string> records)
        => [.. records.Select(RecordType.LockOf).Order(StringComparer.Ordinal)];

    /// <summary>Makes a commit check the named locks and those of its written records, unless it holds them.</summary>
    private void RequireFreeLocks(Commit commit)
    {
        if (_locks.Length == 0)
        {
            commit.FreeLocks.AddRange(NamedLocks);
        }

        foreach (var key in commit.Writes.Keys)
        {
            if (!commit.Records.Contains(key))
            {
                continue;
            }

            var name = RecordType.LockOf(key);
            if (!commit.Leases.Exists(lease => lease.Resource == name))
            {
                commit.FreeLocks.Add(name);
            }
        }
    }

    /// <summary>Runs the function, and returns its exception if it throws one.</summary>
    /// <remarks>
    /// The exception may come from inconsistent reads, so it is thrown only if the commit finds the values unchanged.
    /// </remarks>
    private async Task<ExceptionDispatchInfo?> RunFunctionAsync(Transaction transaction)
    {
        transaction.Begin();
        ExceptionDispatchInfo? error = null;
        UseLocks(transaction);
        try
        {
            try
            {
                _result = await function(transaction).ConfigureAwait(false);
                await FinishAsync(transaction).ConfigureAwait(false);
            }
            catch (Exception e) when (!RedisFailure.IsOutage(e))
            {
                error = ExceptionDispatchInfo.Capture(e);
                transaction.DiscardChanges();
            }

            // An exception also reveals what the function has read, so it needs the fences too.
            await FenceAsync(transaction).ConfigureAwait(false);
        }
        catch (Exception e) when (!RedisFailure.IsOutage(e))
        {
            error = ExceptionDispatchInfo.Capture(e);
            transaction.DiscardChanges();
        }

        transaction.Close();
        return error;
    }

    private void UseLocks(Transaction transaction)
    {
        foreach (var name in NamedLocks)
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

    /// <summary>Adds what the library itself must check and write.</summary>
    private async Task FinishAsync(Transaction transaction)
    {
        await transaction.CompleteRecordsAsync().ConfigureAwait(false);
        var commit = transaction.Commit;
        if (commit.Writes.Count + commit.Changes.Count > MaxChanges)
        {
            throw new InvalidOperationException(
                $"A transaction can make at most {MaxChanges} changes. Divide the work into several.");
        }

        if (commit.HasChanges && Work is not null)
        {
            Join(Work, commit);
        }

        foreach (var layout in transaction.Layouts)
        {
            await store.Storage.EnsureAsync(layout, store: true, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>Checks and raises the fences of the caller's leases that the commit script cannot check.</summary>
    private async Task FenceAsync(Transaction transaction)
    {
        foreach (var lease in options.Leases)
        {
            if (!transaction.Commit.Leases.Contains(lease))
            {
                transaction.Use(transaction.Commit.Partition);
                await transaction.FenceAsync(lease).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Applies the rules of a handler, job or request to a transaction that has changes.</summary>
    private void Join(UnitOfWork work, Commit commit)
    {
        if (!UsesMarks && !options.IsRepeatable)
        {
            throw new InvalidOperationException($"Nothing was written. {work.Remedy}");
        }

        // Otherwise, an instance that has lost its event could commit it after a later one.
        if (work.Fence is { } fence && HashTag.Of(fence.Field.Key) == commit.Partition)
        {
            commit.Reads[fence.Field.Address] = fence.Version;
        }
    }

    private void ThrowIfFenced(CommitOutcome outcome)
    {
        if (!outcome.IsApplied && Work?.Fence is { } fence && outcome.Conflicts.Contains(fence.Field.Address))
        {
            throw new LeaseLostException(fence.Field.Key);
        }
    }
}
