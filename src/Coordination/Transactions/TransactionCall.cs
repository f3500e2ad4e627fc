using System.Diagnostics;
using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One call of <c>TransactAsync</c>, which may run its function several times. Safe for concurrent use.</summary>
/// <remarks>The caller starts the first run. A <see cref="TransactionQueue"/> then completes it, and starts further runs.</remarks>
/// <param name="store">The store.</param>
/// <param name="options">The options.</param>
internal abstract class TransactionCall(RedisStore store, TransactionOptions options)
{
    // Redis runs no other command during a commit.
    private const int MaxChanges = 10_000;

    private static readonly AsyncLocal<Transaction?> s_running = new();

    private readonly Lock _lock = new();
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly long _start = Stopwatch.GetTimestamp();
    private ExecutionContext? _context;
    private Activity? _span;
    private LeaseTelemetry.Wait? _wait;
    private string? _awaitedLock;
    private Run? _run;
    private bool _isEnqueued;
    private bool _isCommitting;
    private bool _isOverdue;
    private bool _hasEnded;

    /// <summary>Gets a value indicating whether the calling code is inside a transaction's function.</summary>
    public static bool IsInsideFunction => s_running.Value is { IsClosed: false };

    /// <summary>Gets the names of the caller's locks, in order.</summary>
    public string[] Locks { get; } = [.. options.Locks.Distinct().Order(StringComparer.Ordinal)];

    public Durability? Durability { get; } = options.Durability;

    public TimeSpan TimeLeft => options.Timeout - Stopwatch.GetElapsedTime(_start);

    public bool HasEnded => Volatile.Read(ref _hasEnded);

    /// <summary>Gets the attempt of the handler, job or request that has made the call; null if there is none.</summary>
    public UnitOfWork? Work { get; init; }

    /// <summary>Gets a value indicating whether the call is a named write or a final commit, or changes only their marks.</summary>
    public bool UsesMarks { get; init; }

    /// <summary>Gets a value indicating whether a full Redis accepts the call: that of an event handler, or one that frees marks.</summary>
    public bool IsOfHandler => options.EvenIfFull || (Work?.MayExceedMemory ?? UsesMarks);

    /// <summary>Gets the number of times that the function has started.</summary>
    public int Runs { get; private set; }

    /// <summary>Runs the function until it has committed.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        (_context, _span) = (ExecutionContext.Capture(), Activity.Current);
        var lockNames = Locks.Length == 0 ? null : string.Join(' ', Locks);
        if (lockNames is null)
        {
            _ = StartAsync(null);
        }
        else
        {
            _isEnqueued = true;
            store.Queue.Add(this, lockNames);
        }

        await _ended.Task.WaitAsync(options.Timeout, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!_ended.Task.IsCompleted && !cancellationToken.IsCancellationRequested)
        {
            TimeOut();
            await _ended.Task.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        if (!_ended.Task.IsCompleted)
        {
            End(new OperationCanceledException(cancellationToken));
        }
        await _ended.Task.ConfigureAwait(false);
    }

    /// <summary>Joins the queue of the first key that the function reads; null if it has returned without a read.</summary>
    public void Enqueue(string? key)
    {
        if (!Interlocked.Exchange(ref _isEnqueued, true))
        {
            store.Queue.Add(this, key is null ? null : RecordType.LockOf(key));
        }
    }

    /// <summary>Starts work with the caller's ambient data, so that its spans belong to the caller's trace.</summary>
    public Task InContextAsync(Func<Task> workAsync)
    {
        if (_context is null)
        {
            return Background.Start(workAsync);
        }
        Task? work = null;
        ExecutionContext.Run(_context, _ => work = workAsync(), null);
        return work!;
    }

    /// <summary>Reports that the caller is waiting for a lock.</summary>
    /// <param name="name">The name of the lock.</param>
    /// <param name="isCounted">false if the lock itself counts this caller as its waiter.</param>
    public void BeginWait(string name, bool isCounted)
    {
        lock (_lock)
        {
            _awaitedLock = name;
            _wait ??= isCounted && !_hasEnded ? store.Telemetry.BeginWait(name, _span) : null;
        }
    }

    public void EndWait(string outcome = "acquired")
    {
        lock (_lock)
        {
            _wait?.End(outcome);
            (_wait, _awaitedLock) = (null, null);
        }
    }

    /// <summary>Prepares the next run for a commit. The run may start to read, but gets no values before its turn.</summary>
    public void Attach(Commit commit)
    {
        EndWait();
        if (_run is { } started)
        {
            started.Transaction.Attach(commit);
        }
        else if (!HasEnded)
        {
            _ = InContextAsync(() => StartAsync(commit));
        }
    }

    /// <summary>Lets the function run to its end, and adds the run to the commit.</summary>
    /// <returns>false if the call has ended in the meantime.</returns>
    public async ValueTask<bool> TakeTurnAsync(Commit commit)
    {
        if (_run is not { } run)
        {
            return false;
        }
        run.Transaction.GiveTurn();
        await run.Returned.Task.ConfigureAwait(false);
        lock (_lock)
        {
            _isCommitting = !_hasEnded;
        }
        if (_isCommitting)
        {
            commit.Add(run.Transaction);
            commit.IsOfHandler |= IsOfHandler;
            commit.HasFirstRun |= Runs == 1;
        }
        return _isCommitting;
    }

    /// <summary>Returns the result or the exception of the committed run to the caller.</summary>
    public void Complete()
    {
        _run!.Transaction.EndSpans(isSent: true);
        var hasWritten = _run.Error is null && _run.Transaction.HasChanges;
        End(hasWritten ? Work?.FaultAfterWrite?.Invoke() : _run.Error);
    }

    /// <summary>Discards a run that was not committed.</summary>
    /// <param name="lostLease">The lease that the commit has found lost; null if there is none.</param>
    /// <returns>true if the function must run again; false if the call has ended.</returns>
    public bool TryRestart(ILease? lostLease)
    {
        var run = _run!;
        if (lostLease is not null && run.Transaction.Leases.Contains(lostLease))
        {
            End(lostLease.ReportFenceRejection());
        }
        run.Transaction.EndSpans(isSent: false);
        lock (_lock)
        {
            (_run, _isCommitting) = (null, false);
        }
        if (_isOverdue)
        {
            TimeOut();
        }
        return !HasEnded;
    }

    /// <summary>Ends the call, unless it has already ended.</summary>
    /// <param name="failure">The exception for the caller; null to return the result.</param>
    public void End(Exception? failure) => End(failure, evenIfCommitting: true);

    /// <summary>Runs the function, and keeps its result.</summary>
    protected abstract Task InvokeAsync(Transaction transaction);

    private void TimeOut() => End(
        _awaitedLock is { } name
            ? new LeaseNotAcquiredException(name, options.Timeout,
                Locks.Length > 0 ? "If the caller holds this lock, pass its lease in TransactionOptions.Leases instead." : null)
            : new TransactionTimeoutException(options.Timeout),
        evenIfCommitting: false);

    private void End(Exception? failure, bool evenIfCommitting)
    {
        Run? run;
        lock (_lock)
        {
            _isOverdue |= !evenIfCommitting;
            if (_hasEnded || (_isCommitting && !evenIfCommitting))
            {
                return;
            }
            (_hasEnded, run) = (true, _run);
        }
        if (failure is RedisServerException rejection)
        {
            failure = new TransactionRejectedException(rejection);
        }
        EndWait(failure switch
        {
            CoordinationException { Cause: FailureCause.Timeout } => "timeout",
            OperationCanceledException => "cancelled",
            _ => "failed",
        });
        run?.Transaction.Close();
        run?.Transaction.EndSpans(isSent: false, failure);
        if (failure is null)
        {
            _ended.SetResult();
        }
        else
        {
            _ended.SetException(failure);
        }
        // The queue must not wait for a function that hangs. It continues on another thread, because this one belongs to a caller.
        if (run is { Returned.Task.IsCompleted: false })
        {
            ThreadPool.UnsafeQueueUserWorkItem(static run => run.Returned.TrySetResult(), run, preferLocal: false);
        }
    }

    private Task StartAsync(Commit? commit)
    {
        var run = new Run(new Transaction(store, this));
        lock (_lock)
        {
            if (_hasEnded)
            {
                return Task.CompletedTask;
            }
            (_run, Runs) = (run, Runs + 1);
        }
        if (commit is not null)
        {
            run.Transaction.Attach(commit);
        }
        return RunFunctionAsync(run);
    }

    private async Task RunFunctionAsync(Run run)
    {
        var transaction = s_running.Value = run.Transaction;
        try
        {
            UseLocks(transaction);
            try
            {
                await InvokeAsync(transaction).ConfigureAwait(false);
            }
            catch (Exception e) when (!RedisFailure.IsOutage(e))
            {
                // The exception may come from inconsistent reads, so it counts only if the commit confirms them.
                run.Error = e;
                transaction.DiscardChanges();
            }
            await FinishAsync(run).ConfigureAwait(false);
        }
        catch (Exception e) when (RedisFailure.IsOutage(e))
        {
            End(e);
        }
        catch (Exception e)
        {
            run.Error = e;
            transaction.DiscardChanges();
        }
        transaction.Close();
        Enqueue(null);
        run.Returned.TrySetResult();
    }

    private void UseLocks(Transaction transaction)
    {
        foreach (var name in Locks)
        {
            transaction.Use(HashTag.OrDefault(name));
        }
        foreach (var lease in options.Leases)
        {
            if (store.Storage.KeyOf(lease) is { } key)
            {
                transaction.Use(key);
                transaction.Leases.Add(lease);
            }
        }
    }

    /// <summary>Adds what the library itself must check and write.</summary>
    private async Task FinishAsync(Run run)
    {
        var transaction = run.Transaction;
        if (transaction.Writes.Count + transaction.Changes.Count > MaxChanges)
        {
            throw new InvalidOperationException($"A transaction can make at most {MaxChanges} changes. Divide the work into several.");
        }
        if (transaction.HasChanges && Work is not null)
        {
            Join(Work, transaction);
        }
        foreach (var lease in options.Leases)
        {
            if (!transaction.Leases.Contains(lease))
            {
                transaction.Use(transaction.Partition ?? HashTag.Default);
                await transaction.FenceAsync(lease).ConfigureAwait(false);
            }
        }
        foreach (var layout in transaction.Layouts)
        {
            await store.Storage.EnsureAsync(layout, store: true, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>Applies the rules of a handler, job or request to a transaction that has changes.</summary>
    private void Join(UnitOfWork work, Transaction transaction)
    {
        if (!UsesMarks && !options.IsRepeatable)
        {
            throw new InvalidOperationException($"Nothing was written. {work.Remedy}");
        }
        work.MayHaveWritten = true;
        // Otherwise, an instance that has lost its partition could commit an earlier event after a later one.
        if (work.Fence is { } fence && store.Storage.KeyOf(fence) is { } key && HashTag.Of(key) == transaction.Partition)
        {
            transaction.Leases.Add(fence);
        }
    }

    private sealed record Run(Transaction Transaction)
    {
        /// <summary>Gets the source of a task that completes when the function has returned, or when the call has ended.</summary>
        public TaskCompletionSource Returned { get; } = new();

        public Exception? Error { get; set; }
    }
}

/// <inheritdoc/>
internal sealed class TransactionCall<T>(RedisStore store, Func<Transaction, Task<T>> function, TransactionOptions options)
    : TransactionCall(store, options)
{
    public T Result { get; private set; } = default!;

    protected override async Task InvokeAsync(Transaction transaction) => Result = await function(transaction).ConfigureAwait(false);
}
