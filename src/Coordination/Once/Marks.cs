using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Remembers which named writes and which final commit of a unit of work have taken effect. Safe for concurrent use.</summary>
/// <remarks>
/// A commit cannot span partitions, so each partition that the work writes to has a hash. A write sets its own field there, in the same
/// commit. The value is the hash tag, followed by a result if there is one. Before a write in another partition, the same field of the home
/// hash records that partition. A retry therefore finds the mark, and so does the code that lets the marks expire.
/// </remarks>
/// <param name="store">The store.</param>
/// <param name="keys">The keys.</param>
/// <param name="lifetime">The time for which a hash outlives its last write; null to keep it until it is released.</param>
/// <param name="work">The attempt that uses the marks; null for maintenance.</param>
internal sealed class Marks(IMarkStore store, MarkKeys keys, TimeSpan? lifetime = null, UnitOfWork? work = null)
{
    public const string FinalCommit = "commit";
    public const string NamePrefix = "once:";

    private const string StateField = "state";

    /// <summary>The default time for which marks outlive their work, so that they still stop duplicates and stalled instances.</summary>
    public static readonly TimeSpan DefaultWindow = TimeSpan.FromHours(1);

    public MarkKeys Keys => keys;

    /// <summary>Closes and releases the unfinished work of a group or a job, up to the generation of <paramref name="keys"/>.</summary>
    public static async Task AbandonAllAsync(IMarkStore store, MarkKeys keys, CancellationToken cancellationToken)
    {
        string[] members;
        do
        {
            members = await store.ListUpToAsync(keys.UnfinishedKey, keys.Generation, cancellationToken).ConfigureAwait(false);
            await Task.WhenAll(members.Select(AbandonAsync)).ConfigureAwait(false);
        }
        while (members.Length > 0);

        async Task AbandonAsync(string member)
        {
            var marks = new Marks(store, keys.OfMember(member));
            await marks.CloseAsync(DefaultWindow, cancellationToken).ConfigureAwait(false);
            await marks.ExpireHomeAsync(DefaultWindow, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the state of the home hash, without waiting for replicas.</summary>
    public async Task<MarkState> PeekAsync(CancellationToken cancellationToken)
        => MarkState.Parse(await store.PeekAsync(keys.FieldIn(keys.Home, StateField), cancellationToken).ConfigureAwait(false));

    public void Prefetch(IRawTransaction tx, string partition, string field)
    {
        tx.Prefetch(keys.FieldIn(partition, StateField));
        if (!IsFinalAtHome(partition, field))
        {
            tx.Prefetch(keys.FieldIn(partition, field));
        }
    }

    /// <summary>Reads what one partition knows about a write.</summary>
    public async Task<Mark> ReadAsync(IRawTransaction tx, string partition, string field)
    {
        tx.Use(keys.KeyIn(partition));
        Prefetch(tx, partition, field);
        var state = await ReadStateAsync(tx, partition).ConfigureAwait(false);
        // The home hash has no fields without a state.
        var isEmpty = partition == keys.Home && state.Phase == MarkPhase.None;
        if (isEmpty || await tx.ReadAsync(keys.FieldIn(partition, field)).ConfigureAwait(false) is not { } value)
        {
            return new Mark(state, null, []);
        }
        var tagLength = value.Span.IndexOf((byte)'}') + 1;
        return new Mark(state, Encoding.UTF8.GetString(value.Span[..tagLength]), value[tagLength..].ToArray());
    }

    /// <summary>Reads a mark, and waits until it is durable.</summary>
    public Task<Mark> FindAsync(string partition, string field, CancellationToken cancellationToken)
        => store.TransactAsync(work, tx => ReadAsync(tx, partition, field), null, cancellationToken);

    /// <summary>Returns the result of the final commit, once it is durable; null if the work has not finished.</summary>
    public async Task<byte[]?> FindCommitAsync(CancellationToken cancellationToken)
    {
        var mark = await FindAsync(keys.Home, FinalCommit, cancellationToken).ConfigureAwait(false);
        if (mark.Partition is { } partition && partition != keys.Home)
        {
            var isClosed = mark.State.IsClosed;
            mark = await FindAsync(partition, FinalCommit, cancellationToken).ConfigureAwait(false);
            return isClosed || mark.IsTaken ? mark.Result : null;
        }
        return mark.IsTaken ? mark.Result : null;
    }

    /// <summary>Marks a write as applied, in the write's own transaction.</summary>
    public void Write(IRawTransaction tx, string partition, string field, byte[] result, MarkState state)
    {
        var isClosing = IsFinalAtHome(partition, field);
        if (!isClosing || result.Length > 0)
        {
            WriteField(tx, partition, field, partition, result);
        }
        if (partition == keys.Home)
        {
            Advance(tx, state, isClosing ? MarkPhase.Closed : PhaseOf(field), otherPartition: null);
        }
        Keep(tx, partition, isClosing);
    }

    /// <summary>Renews the lifetime of a hash. It may be expiring, because a dead letter with the same event id was deleted.</summary>
    public void Keep(IRawTransaction tx, string partition, bool isClosing = false)
    {
        tx.Expire(keys.KeyIn(partition), lifetime);
        if (partition == keys.Home && keys.Owner is not null && !isClosing)
        {
            tx.Index(keys.UnfinishedKey, keys.HomeKey, keys.Generation);
        }
    }

    /// <summary>Records the partition of a write, unless the write already has one.</summary>
    /// <returns>The recorded partition; null if the work has finished.</returns>
    public Task<string?> RecordPartitionAsync(string field, string partition, CancellationToken cancellationToken)
        => UpdateAsync(keys.Home, async tx =>
        {
            var mark = await ReadAsync(tx, keys.Home, field).ConfigureAwait(false);
            if (mark.State.IsClosed)
            {
                return null;
            }
            if (mark.Partition is null)
            {
                WriteField(tx, keys.Home, field, partition, []);
                Advance(tx, mark.State, PhaseOf(field), partition);
            }
            Keep(tx, keys.Home);
            return mark.Partition ?? partition;
        }, cancellationToken);

    /// <summary>Overwrites the result of the final commit, if there is one.</summary>
    public async Task ReplaceResultAsync(byte[] result, CancellationToken cancellationToken)
    {
        var home = await FindAsync(keys.Home, FinalCommit, cancellationToken).ConfigureAwait(false);
        var partition = home.Partition ?? keys.Home;
        await UpdateAsync(partition, async tx =>
        {
            var mark = await ReadAsync(tx, partition, FinalCommit).ConfigureAwait(false);
            if (mark.IsTaken)
            {
                WriteField(tx, partition, FinalCommit, partition, result);
            }
            return true;
        }, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Records that the work has finished, and lets the hashes in other partitions expire. The home hash stays.</summary>
    /// <remarks>The home hash is closed first. After a crash at any point, the retry finds it, and repeats only this method.</remarks>
    public async Task CloseAsync(TimeSpan window, CancellationToken cancellationToken)
    {
        var state = await UpdateAsync(keys.Home, async tx =>
        {
            var current = await ReadStateAsync(tx, keys.Home).ConfigureAwait(false);
            Advance(tx, current, MarkPhase.Closed, otherPartition: null);
            return current;
        }, cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(state.OtherPartitions.Select(partition => UpdateAsync(partition, tx =>
        {
            // Without this, a stalled instance could still write here, and nothing would remove its mark.
            tx.Write(keys.FieldIn(partition, StateField), new MarkState(MarkPhase.Closed, "").ToBytes(), null);
            tx.Expire(keys.KeyIn(partition), window);
            return Task.FromResult(true);
        }, cancellationToken))).ConfigureAwait(false);
    }

    /// <summary>Lets all hashes expire, without recording that the work has finished. A period of zero deletes them.</summary>
    public async Task ReleaseAsync(TimeSpan period, CancellationToken cancellationToken)
    {
        var state = await PeekAsync(cancellationToken).ConfigureAwait(false);
        if (state.Phase == MarkPhase.None)
        {
            return;
        }
        await Task.WhenAll(state.OtherPartitions.Select(partition => UpdateAsync(partition, tx =>
        {
            tx.Expire(keys.KeyIn(partition), period);
            return Task.FromResult(true);
        }, cancellationToken))).ConfigureAwait(false);
        await ExpireHomeAsync(period, cancellationToken).ConfigureAwait(false);
    }

    private static MarkPhase PhaseOf(string field)
        => field.StartsWith(NamePrefix, StringComparison.Ordinal) ? MarkPhase.HasNamedWrite : MarkPhase.Open;

    private bool IsFinalAtHome(string partition, string field) => field == FinalCommit && partition == keys.Home;

    private Task<bool> ExpireHomeAsync(TimeSpan period, CancellationToken cancellationToken) => UpdateAsync(keys.Home, tx =>
    {
        tx.Expire(keys.HomeKey, period);
        if (keys.Owner is not null)
        {
            tx.Index(keys.UnfinishedKey, keys.HomeKey, null);
        }
        return Task.FromResult(true);
    }, cancellationToken);

    private async Task<MarkState> ReadStateAsync(IRawTransaction tx, string partition)
        => MarkState.Parse(await tx.ReadAsync(keys.FieldIn(partition, StateField)).ConfigureAwait(false));

    private void WriteField(IRawTransaction tx, string partition, string field, string chosen, byte[] result)
        => tx.Write(keys.FieldIn(partition, field), [.. Encoding.UTF8.GetBytes(chosen), .. result], null);

    /// <summary>Writes the new state. An unchanged state is not written, because concurrent named writes would conflict.</summary>
    private void Advance(IRawTransaction tx, MarkState state, MarkPhase phase, string? otherPartition)
    {
        var next = phase > state.Phase ? state with { Phase = phase } : state;
        if (otherPartition is not null && !state.OtherPartitions.Contains(otherPartition))
        {
            next = next with { Tags = state.Tags + otherPartition };
        }
        if (next != state)
        {
            tx.Write(keys.FieldIn(keys.Home, StateField), next.ToBytes(), null);
        }
    }

    /// <summary>Runs a transaction that changes only marks.</summary>
    private Task<T> UpdateAsync<T>(string partition, Func<IRawTransaction, Task<T>> function, CancellationToken cancellationToken)
        => store.TransactAsync(work, tx =>
        {
            tx.Use(keys.KeyIn(partition));
            return function(tx);
        }, null, cancellationToken);
}

/// <summary>What one partition knows about a write.</summary>
/// <param name="State">The state of the partition's hash.</param>
/// <param name="Partition">The partition of the write; null if the hash has no field for it.</param>
/// <param name="Result">The bytes that the write has stored.</param>
internal sealed record Mark(MarkState State, string? Partition, byte[] Result)
{
    /// <summary>Gets a value indicating whether the write must not be applied in this partition.</summary>
    public bool IsTaken => State.IsClosed || Partition is not null;
}

/// <summary>Specifies how far a unit of work has come. The value never decreases.</summary>
internal enum MarkPhase { None, Open, HasNamedWrite, Closed }

/// <summary>The field <c>state</c> of a hash: the digit of the phase, followed by the hash tags of the other partitions.</summary>
internal sealed record MarkState(MarkPhase Phase, string Tags)
{
    public bool IsClosed => Phase == MarkPhase.Closed;

    public IEnumerable<string> OtherPartitions => Tags.Split('}', StringSplitOptions.RemoveEmptyEntries).Select(tag => tag + "}");

    public static MarkState Parse(ReadOnlyMemory<byte>? stored) => stored is { } text
        ? new MarkState((MarkPhase)(text.Span[0] - '0'), Encoding.UTF8.GetString(text.Span[1..]))
        : new MarkState(MarkPhase.None, "");

    public byte[] ToBytes() => Encoding.UTF8.GetBytes($"{Phase:D}{Tags}");
}
