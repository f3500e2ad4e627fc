using System.Runtime.ExceptionServices;

namespace AspireRedis.Coordination;

/// <summary>One attempt at work that may be repeated: a delivery, a run of a job, or a request. Safe for concurrent use.</summary>
/// <remarks>It runs the named writes and the final commit. <see cref="Current"/> only detects undeclared writes.</remarks>
internal class UnitOfWork : IDisposable
{
    private const int MaxNameLength = 256;

    private static readonly AsyncLocal<UnitOfWork?> s_current = new();

    private readonly IMarkStore _store;
    private bool _isCommitTaken;
    private volatile bool _hasEnded;

    /// <summary>Initializes an attempt.</summary>
    /// <param name="store">The store.</param>
    /// <param name="keys">The keys of the marks.</param>
    /// <param name="lifetime">The time for which marks outlive the last write; null to keep them until they are released.</param>
    public UnitOfWork(IMarkStore store, MarkKeys keys, TimeSpan? lifetime)
    {
        _store = store;
        Marks = new Marks(store, keys, lifetime, this);
    }

    /// <summary>Gets the attempt of the calling code; null if there is none. Tasks that outlive their attempt have none.</summary>
    public static UnitOfWork? Current => s_current.Value is { _hasEnded: false } work ? work : null;

    public Marks Marks { get; }

    /// <summary>Gets the advice for a write that is not declared.</summary>
    public virtual string Remedy => "A job can run again, so each write must say whether it repeats. Use context.OnceAsync(name, ...) "
        + "for a write that happens once for each occurrence, or set IsRepeatable in the options if it may happen in each attempt.";

    /// <summary>Gets a value indicating whether a write may declare itself repeatable.</summary>
    public bool AllowsRepeatableWrites { get; init; } = true;

    /// <summary>Gets or sets the advice for a write outside the home partition, which then throws; null to allow such writes.</summary>
    public string? OtherPartitionRemedy { get; set; }

    /// <summary>Gets the lease that each write in the lease's own partition checks; null if there is none.</summary>
    public ILease? Fence { get; init; }

    /// <summary>Gets a function that returns an exception for a write that has committed, or null. Only tests in memory set it.</summary>
    public Func<Exception?>? FaultAfterWrite { get; init; }

    /// <summary>Gets a value indicating whether a full Redis accepts the writes, because the work frees memory.</summary>
    public bool MayExceedMemory { get; init; }

    /// <summary>Gets a value indicating whether the final commit has returned in this attempt.</summary>
    public bool HasCommitted { get; private set; }

    /// <summary>Gets or sets a value indicating whether this attempt has tried to commit a change.</summary>
    public bool MayHaveWritten { get; set; }

    /// <summary>Gets or sets a value indicating whether this attempt has found marks, or has tried to write one.</summary>
    public bool MayHaveMarks { get; set; }

    /// <summary>Gets a value indicating whether the home hash is known to be closed, and to be the only one.</summary>
    protected bool IsClosedAtHome { get; private set; }

    /// <summary>Gets the field that marks the final commit.</summary>
    protected virtual string CommitField => Marks.FinalCommit;

    /// <summary>Leaves the current attempt for the rest of the calling method, whose writes are the library's own.</summary>
    public static void Suppress() => s_current.Value = null;

    public static Func<IRedisTransaction, Task> ToFunction(Action<IRedisTransaction> transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return tx =>
        {
            transaction(tx);
            return Task.CompletedTask;
        };
    }

    /// <summary>Makes this the attempt of the calling method and of everything that it calls.</summary>
    public UnitOfWork Enter() => s_current.Value = this;

    public void Dispose() => _hasEnded = true;

    /// <inheritdoc cref="AttemptContext.OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> OnceAsync(
        string name, Func<IRedisTransaction, Task> function, TransactionOptions? options, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(name.Length, MaxNameLength, nameof(name));
        if (HasCommitted)
        {
            throw new InvalidOperationException($"The named write '{name}' follows the final commit, so a crash could lose it. Make it "
                + "before the final commit, or publish an event for it there.");
        }
        return WriteAsync(Marks.NamePrefix + name, WithoutResult(function), options, cancellationToken);
    }

    /// <summary>Runs the final commit, and stores the bytes that its function returns. If it throws, the caller can retry.</summary>
    /// <returns>true if this call has committed; false if the work had already finished.</returns>
    public async Task<bool> CommitAsync(
        Func<IRedisTransaction, Task<byte[]>> function, TransactionOptions? options, CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _isCommitTaken, true))
        {
            throw new InvalidOperationException("CommitAsync was called twice, but there is only one final commit. Make all changes in "
                + "one call, or use OnceAsync for the earlier ones.");
        }
        try
        {
            var isApplied = await WriteAsync(CommitField, function, options, cancellationToken).ConfigureAwait(false);
            HasCommitted = true;
            return isApplied;
        }
        finally
        {
            Volatile.Write(ref _isCommitTaken, HasCommitted);
        }
    }

    /// <inheritdoc cref="Marks.FindCommitAsync"/>
    public async Task<byte[]?> FindCommitAsync(CancellationToken cancellationToken)
    {
        var state = await Marks.PeekAsync(cancellationToken).ConfigureAwait(false);
        if (state.Phase == MarkPhase.None)
        {
            return null;
        }
        MayHaveMarks = true;
        return await Marks.FindCommitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Adapts a function that stores no result.</summary>
    public static Func<IRedisTransaction, Task<byte[]>> WithoutResult(Func<IRedisTransaction, Task> transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return async tx =>
        {
            await transaction(tx).ConfigureAwait(false);
            return [];
        };
    }

    private async Task<bool> WriteAsync(
        string field, Func<IRedisTransaction, Task<byte[]>> function, TransactionOptions? options, CancellationToken cancellationToken)
    {
        if (_hasEnded)
        {
            throw new InvalidOperationException("The attempt has ended. Await each write before the handler, job or endpoint returns.");
        }
        if (options is { IsRepeatable: true })
        {
            throw new ArgumentException("A named write or a final commit happens once, so it cannot be repeatable.", nameof(options));
        }
        MayHaveMarks = true;
        var outcome = await TryInAsync(Marks.Keys.Home).ConfigureAwait(false);
        if (outcome.OtherPartition is not { } chosen)
        {
            IsClosedAtHome |= outcome.IsClosed;
            return outcome.IsApplied;
        }
        if (OtherPartitionRemedy is { } remedy)
        {
            throw new PartitionException($"Nothing was written, because the commit uses {chosen} instead of {Marks.Keys.Home}. {remedy}");
        }
        if (await Marks.RecordPartitionAsync(field, chosen, cancellationToken).ConfigureAwait(false) is not { } recorded)
        {
            return false;
        }
        outcome = await TryInAsync(recorded).ConfigureAwait(false);
        if (outcome.OtherPartition is null)
        {
            return outcome.IsApplied;
        }
        if ((await Marks.FindAsync(recorded, field, cancellationToken).ConfigureAwait(false)).IsTaken)
        {
            return false;
        }
        throw new PartitionException($"The write '{field}' uses the partition {outcome.OtherPartition}, but an earlier run chose "
            + $"{recorded} and could still commit there. Use the same partition in every run: do not create random ids in the function.");

        Task<Outcome> TryInAsync(string partition)
            => _store.TransactAsync(this, tx => RunAsync(tx, partition, field, function), options, cancellationToken);
    }

    /// <summary>Runs the application's function, and then keeps its changes only if the write has no mark yet.</summary>
    /// <remarks>The mark is awaited last, so that its read shares a round trip with the function's first read.</remarks>
    private async Task<Outcome> RunAsync(IRawTransaction tx, string partition, string field, Func<IRedisTransaction, Task<byte[]>> function)
    {
        byte[] result = [];
        ExceptionDispatchInfo? failure = null;
        Marks.Prefetch(tx, partition, field);
        tx.AllowedPartition = partition;
        try
        {
            result = await function(tx).ConfigureAwait(false);
        }
        catch (Exception e) when (!RedisFailure.IsOutage(e))
        {
            failure = ExceptionDispatchInfo.Capture(e);
        }
        tx.AllowedPartition = null;
        if (tx.Partition is { } chosen && chosen != partition)
        {
            tx.DiscardChanges();
            return new Outcome { OtherPartition = chosen };
        }

        var mark = await Marks.ReadAsync(tx, partition, field).ConfigureAwait(false);
        var isAlone = mark.State.Tags.Length == 0;
        if (!mark.IsTaken)
        {
            failure?.Throw();
            Marks.Write(tx, partition, field, result, mark.State);
            return new Outcome { IsApplied = true, IsClosed = isAlone && field == Marks.FinalCommit };
        }
        tx.DiscardChanges();
        if (mark.State.IsClosed)
        {
            return new Outcome { IsClosed = isAlone };
        }
        Marks.Keep(tx, partition);
        return new Outcome { OtherPartition = mark.Partition == partition ? null : mark.Partition };
    }

    /// <summary>The result of running a write in one partition.</summary>
    /// <param name="IsApplied">true if the changes were committed.</param>
    /// <param name="IsClosed">true if the hash is closed, and lists no other partition.</param>
    /// <param name="OtherPartition">The partition in which the write must run instead; null if there is none.</param>
    private readonly record struct Outcome(bool IsApplied, bool IsClosed, string? OtherPartition);
}
