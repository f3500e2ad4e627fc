using System.Runtime.ExceptionServices;

namespace AspireRedis.Coordination;

/// <summary>One attempt at work that may be repeated: a delivery, a run of a job, or a request. Safe for concurrent use.</summary>
/// <remarks>
/// It runs the named writes and the final commit. <see cref="Current"/> serves only to reject other writes that are not
/// repeatable.
/// </remarks>
internal class UnitOfWork : IDisposable
{
    private const int MaxNameLength = 256;
    private const int MaxSteps = 100;

    private static readonly AsyncLocal<UnitOfWork?> s_current = new();

    private readonly IMarkStore _store;

    /// <summary>Initializes an attempt.</summary>
    /// <param name="store">The store.</param>
    /// <param name="keys">The keys of the marks, which record the writes that were already applied.</param>
    /// <param name="lifetime">The time for which marks outlive the last write; null to keep them until they are released.</param>
    public UnitOfWork(IMarkStore store, MarkKeys keys, TimeSpan? lifetime)
    {
        _store = store;
        Marks = new Marks(store, keys, lifetime, this);
    }

    /// <summary>Gets the attempt of the calling code, even if the code has outlived it; null if there is none.</summary>
    public static UnitOfWork? Current => s_current.Value;

    public Marks Marks { get; }

    public AttemptWrites Writes { get; } = new();

    /// <summary>Gets the error text for a write that is neither named, final nor repeatable.</summary>
    public virtual string Remedy
        => "A job can run again, so each write must say whether it repeats. "
        + "Use context.OnceAsync(name, ...) for a write that happens once for each occurrence, "
        + "or set IsRepeatable in the options if it may happen in each attempt.";

    /// <summary>Gets a value indicating whether a write may declare itself repeatable.</summary>
    public bool AllowsRepeatableWrites { get; init; } = true;

    /// <summary>
    /// Gets or sets the error text for a write outside <see cref="MarkKeys.Home"/>; null to allow such writes.
    /// </summary>
    public string? OtherPartitionRemedy { get; set; }

    /// <summary>Gets the field that each write in <see cref="MarkKeys.Home"/> checks; null if there is none.</summary>
    public WriteFence? Fence { get; init; }

    /// <summary>Gets a function that returns an exception for a write that has committed, or null. Only tests in memory set it.</summary>
    public Func<Exception?>? FaultAfterWrite { get; init; }

    /// <summary>Gets a value indicating whether a full Redis accepts the writes, because the work frees memory.</summary>
    public bool MayExceedMemory { get; init; }

    /// <summary>Gets a value indicating whether the final commit has returned in this attempt.</summary>
    public bool HasCommitted { get; private set; }

    /// <summary>Gets or sets a value indicating whether this attempt has found marks, or has tried to write one.</summary>
    public bool MayHaveMarks { get; set; }

    /// <summary>
    /// Gets a value indicating whether the work is known to be finished, with all its marks in
    /// <see cref="MarkKeys.Home"/>.
    /// </summary>
    protected bool IsClosedAtHome { get; private set; }

    /// <summary>Gets the field that marks the final commit.</summary>
    protected virtual string CommitField => Marks.FinalCommit;

    /// <summary>Leaves the current attempt for the rest of the calling method, whose writes are the library's own.</summary>
    public static void Suppress() => s_current.Value = null;

    /// <summary>
    /// Returns the attempt whose rules apply to a transaction. No rules apply to a repeatable write after the attempt
    /// has ended.
    /// </summary>
    public static UnitOfWork? Of(TransactionOptions options)
    {
        return options.IsRepeatable && Current is { Writes.HasEnded: true } ? null : Current;
    }

    /// <summary>Makes this the attempt of the calling method and of everything that it calls.</summary>
    public UnitOfWork Enter() => s_current.Value = this;

    public void Dispose() => Writes.Close();

    /// <inheritdoc cref="AttemptContext.OnceAsync(string, Func{IRedisTransaction, Task}, TransactionOptions?, CancellationToken)"/>
    public Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(name.Length, MaxNameLength, nameof(name));
        var write = WithoutResult(function);
        return Writes.RunNamedAsync(name, () => WriteAsync(Marks.NamePrefix + name, write, options, cancellationToken));
    }

    /// <summary>Runs the application's final commit. If it throws, the caller can retry.</summary>
    /// <returns>true if this call has committed; false if the work had already finished.</returns>
    public Task<bool> CommitAsync(
        Func<IRedisTransaction, Task<byte[]>> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        return Writes.RunFinalAsync(() => FinishAsync(function, options, cancellationToken));
    }

    /// <summary>Runs a final commit in another system, which detects duplicates itself.</summary>
    /// <inheritdoc cref="CommitAsync"/>
    public Task<bool> CommitElsewhereAsync(Func<Task<bool>> commit) => Writes.RunFinalAsync(async () =>
    {
        var isApplied = await commit().ConfigureAwait(false);
        HasCommitted = true;
        return isApplied;
    });

    /// <summary>Makes the final commit, also after the attempt has ended, and stores the bytes that its function returns.</summary>
    /// <inheritdoc cref="CommitAsync"/>
    public async Task<bool> FinishAsync(
        Func<IRedisTransaction, Task<byte[]>> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        var isApplied = await WriteAsync(CommitField, function, options, cancellationToken).ConfigureAwait(false);
        HasCommitted = true;
        return isApplied;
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
        string field,
        Func<IRedisTransaction, Task<byte[]>> function,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        if (options is { IsRepeatable: true })
        {
            throw new ArgumentException(
                "A named write or a final commit happens once, so it cannot be repeatable.", nameof(options));
        }

        MayHaveMarks = true;
        var slot = new MarkSlot(Marks.Keys.Home, field);
        string? wanted = null;
        while (slot.Step < MaxSteps)
        {
            var outcome = await _store.TransactAsync(
                this, tx => RunAsync(tx, slot, function), options, cancellationToken).ConfigureAwait(false);
            var next = outcome.Recorded;
            if (outcome.Chosen is { } chosen)
            {
                wanted ??= chosen;
                if (chosen != wanted)
                {
                    break;
                }

                ThrowIfNotAllowed(chosen);
                next = await Marks.ForwardAsync(slot, chosen, cancellationToken).ConfigureAwait(false);
            }

            if (next is null)
            {
                IsClosedAtHome |= outcome.IsClosed && slot.Step == 0;
                return outcome.IsApplied;
            }

            slot = slot.Next(next);
        }

        throw new PartitionException(
            $"The write '{field}' keeps changing its partition. Do not create random ids in its function.");
    }

    private void ThrowIfNotAllowed(string partition)
    {
        var home = Marks.Keys.Home;
        if (partition != home && OtherPartitionRemedy is { } remedy)
        {
            throw new PartitionException(
                $"Nothing was written, because the commit uses {partition} instead of {home}. {remedy}");
        }
    }

    /// <summary>Runs the application's function, and then keeps its changes only if the write has no mark yet.</summary>
    /// <remarks>The mark is awaited last, so that its read shares a round trip with the function's first read.</remarks>
    private async Task<Outcome> RunAsync(
        IRawTransaction tx,
        MarkSlot slot,
        Func<IRedisTransaction, Task<byte[]>> function)
    {
        var partition = slot.Partition;
        var field = slot.Field;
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
            return new Outcome { Chosen = chosen };
        }

        var mark = await Marks.ReadAsync(tx, partition, field).ConfigureAwait(false);
        if (mark.IsTaken)
        {
            return Discard(tx, partition, mark);
        }

        failure?.Throw();
        if (slot.Write == CommitField)
        {
            Writes.ThrowIfWriteCameLate();
        }

        Marks.Write(tx, partition, field, result, mark.State);
        return new Outcome { IsApplied = true, IsClosed = mark.State.IsAlone && field == Marks.FinalCommit };
    }

    /// <summary>Discards the changes of a write that already has a mark.</summary>
    private Outcome Discard(IRawTransaction tx, string partition, Mark mark)
    {
        tx.DiscardChanges();
        if (mark.State.IsClosed)
        {
            return new Outcome { IsClosed = mark.State.IsAlone };
        }

        Marks.Keep(tx, partition);
        return new Outcome { Recorded = mark.Partition == partition ? null : mark.Partition };
    }

    /// <summary>The result of running a write in one partition.</summary>
    /// <param name="IsApplied">true if the changes were committed.</param>
    /// <param name="IsClosed">true if the work has finished, and has no marks in other partitions.</param>
    /// <param name="Chosen">The other partition that the function has used; null if there is none.</param>
    /// <param name="Recorded">The other partition to which the mark points; null if there is none.</param>
    private readonly record struct Outcome(bool IsApplied, bool IsClosed, string? Chosen, string? Recorded);
}

/// <summary>A field that has a version only for as long as an attempt may write.</summary>
internal readonly record struct WriteFence(HashField Field, string Version);
