using System.Text;

namespace AspireRedis.Coordination;

/// <summary>
/// Stores marks. A mark records that a named write or the final commit of an event, job or request was applied. Safe
/// for concurrent use.
/// </summary>
/// <remarks>
/// A commit cannot span partitions, so the marks are in one Redis hash for each partition that the work writes to. A
/// write sets its own field there, in the same commit. The value is the partition's hash tag, followed by a result if
/// there is one. Each write starts in the "home hash", which is in the partition of the event, job or request. To run
/// elsewhere, it sets its field to the tag of that partition instead, and continues there. A field is set only once, so
/// all attempts follow the same chain of fields. Only one attempt can commit at the end of the chain. The home hash
/// lists the other partitions, so that their hashes can be found and expired.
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

    /// <summary>
    /// Abandons all unfinished work of a consumer group or a job, so that its records in Redis expire. Skips work with
    /// a higher <see cref="MarkKeys.Generation"/> than <paramref name="keys"/>.
    /// </summary>
    public static async Task AbandonAllAsync(IMarkStore store, MarkKeys keys, CancellationToken cancellationToken)
    {
        string[] members;
        do
        {
            members = await store.ListUpToAsync(keys.UnfinishedKey, keys.Generation, cancellationToken)
                .ConfigureAwait(false);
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
    {
        var stored = await store.PeekAsync(keys.FieldIn(keys.Home, StateField), cancellationToken)
            .ConfigureAwait(false);
        return MarkState.Parse(stored);
    }

    public void Prefetch(IRawTransaction tx, string partition, string field)
    {
        tx.Prefetch(keys.FieldIn(partition, StateField));
        if (!IsFinalAtHome(partition, field))
        {
            tx.Prefetch(keys.FieldIn(partition, field));
        }
    }

    /// <summary>Reads the mark of a write in one partition.</summary>
    public async Task<Mark> ReadAsync(IRawTransaction tx, string partition, string field)
    {
        tx.Use(keys.KeyIn(partition));
        Prefetch(tx, partition, field);
        var state = await ReadStateAsync(tx, partition).ConfigureAwait(false);
        if (partition == keys.Home && state.Phase == MarkPhase.None)
        {
            // The home hash has no fields without a state.
            return new Mark(state, null, []);
        }

        var stored = await tx.ReadAsync(keys.FieldIn(partition, field)).ConfigureAwait(false);
        if (stored is not { } value)
        {
            return new Mark(state, null, []);
        }

        var tagLength = value.Span.IndexOf((byte)'}') + 1;
        var tag = Encoding.UTF8.GetString(value.Span[..tagLength]);
        return new Mark(state, tag, value[tagLength..].ToArray());
    }

    /// <summary>Returns the result of the final commit, once it is durable; null if the work has not finished.</summary>
    public async Task<byte[]?> FindCommitAsync(CancellationToken cancellationToken)
    {
        var (_, mark) = await FollowCommitAsync(cancellationToken).ConfigureAwait(false);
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

    /// <summary>Makes a <see cref="MarkSlot"/> point to another partition, unless it is already set.</summary>
    /// <returns>The partition to which the slot points; null if the write was applied in this slot, or the work has finished.</returns>
    public async Task<string?> ForwardAsync(MarkSlot slot, string target, CancellationToken cancellationToken)
    {
        var isHome = slot.Partition == keys.Home;
        if (!isHome && target != keys.Home && !await TryListAsync(target, cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        return await UpdateAsync(slot.Partition, PointAsync, cancellationToken).ConfigureAwait(false);

        async Task<string?> PointAsync(IRawTransaction tx)
        {
            var mark = await ReadAsync(tx, slot.Partition, slot.Field).ConfigureAwait(false);
            if (mark.State.IsClosed)
            {
                return null;
            }

            if (mark.Partition is null)
            {
                WriteField(tx, slot.Partition, slot.Field, target, []);
                if (isHome)
                {
                    Advance(tx, mark.State, PhaseOf(slot.Write), target);
                }
            }

            Keep(tx, slot.Partition);
            if (mark.Partition == slot.Partition)
            {
                return null;
            }

            return mark.Partition ?? target;
        }
    }

    /// <summary>Overwrites the result of the final commit, if there is one.</summary>
    public async Task ReplaceResultAsync(byte[] result, CancellationToken cancellationToken)
    {
        var (slot, _) = await FollowCommitAsync(cancellationToken).ConfigureAwait(false);
        await UpdateAsync(slot.Partition, ReplaceAsync, cancellationToken).ConfigureAwait(false);

        async Task<bool> ReplaceAsync(IRawTransaction tx)
        {
            var mark = await ReadAsync(tx, slot.Partition, slot.Field).ConfigureAwait(false);
            if (mark.IsTaken)
            {
                WriteField(tx, slot.Partition, slot.Field, mark.Partition ?? slot.Partition, result);
            }

            return true;
        }
    }

    /// <summary>Records that the work has finished, and lets the hashes in other partitions expire. The home hash stays.</summary>
    /// <remarks>
    /// The home hash is closed first. After a crash at any point, the retry finds it closed, and repeats only this
    /// method.
    /// </remarks>
    public async Task CloseAsync(TimeSpan window, CancellationToken cancellationToken)
    {
        var state = await UpdateAsync(keys.Home, CloseHomeAsync, cancellationToken).ConfigureAwait(false);
        await UpdateOthersAsync(state, CloseOther, cancellationToken).ConfigureAwait(false);

        async Task<MarkState> CloseHomeAsync(IRawTransaction tx)
        {
            var current = await ReadStateAsync(tx, keys.Home).ConfigureAwait(false);
            Advance(tx, current, MarkPhase.Closed, otherPartition: null);
            return current;
        }

        void CloseOther(IRawTransaction tx, string partition)
        {
            // Without this, a stalled instance could still write here, and nothing would remove its mark.
            tx.Write(keys.FieldIn(partition, StateField), new MarkState(MarkPhase.Closed, "").ToBytes(), null);
            tx.Expire(keys.KeyIn(partition), window);
        }
    }

    /// <summary>Lets all hashes expire, without recording that the work has finished. A period of zero deletes them.</summary>
    public async Task ReleaseAsync(TimeSpan period, CancellationToken cancellationToken)
    {
        var state = await PeekAsync(cancellationToken).ConfigureAwait(false);
        if (state.Phase == MarkPhase.None)
        {
            return;
        }

        await UpdateOthersAsync(state, Expire, cancellationToken).ConfigureAwait(false);
        await ExpireHomeAsync(period, cancellationToken).ConfigureAwait(false);

        void Expire(IRawTransaction tx, string partition) => tx.Expire(keys.KeyIn(partition), period);
    }

    private static MarkPhase PhaseOf(string field)
    {
        return field.StartsWith(NamePrefix, StringComparison.Ordinal) ? MarkPhase.HasNamedWrite : MarkPhase.Open;
    }

    private bool IsFinalAtHome(string partition, string field) => field == FinalCommit && partition == keys.Home;

    /// <summary>
    /// Follows the final commit's chain of fields. Returns the last field and its mark, once that is durable.
    /// </summary>
    private async Task<(MarkSlot Slot, Mark Mark)> FollowCommitAsync(CancellationToken cancellationToken)
    {
        var slot = new MarkSlot(keys.Home, FinalCommit);
        MarkState? closed = null;
        while (true)
        {
            var mark = await store.TransactAsync(
                work, tx => ReadAsync(tx, slot.Partition, slot.Field), null, cancellationToken).ConfigureAwait(false);
            if (mark.State.IsClosed)
            {
                closed ??= mark.State;
            }

            if (mark.Partition is null || mark.Partition == slot.Partition)
            {
                return (slot, mark with { State = closed ?? mark.State });
            }

            slot = slot.Next(mark.Partition);
        }
    }

    /// <summary>Adds a partition to the list in the home hash. Returns false if the work has finished.</summary>
    private Task<bool> TryListAsync(string partition, CancellationToken cancellationToken)
    {
        return UpdateAsync(keys.Home, ListAsync, cancellationToken);

        async Task<bool> ListAsync(IRawTransaction tx)
        {
            var state = await ReadStateAsync(tx, keys.Home).ConfigureAwait(false);
            if (state.IsClosed)
            {
                return false;
            }

            Advance(tx, state, MarkPhase.Open, partition);
            Keep(tx, keys.Home);
            return true;
        }
    }

    private Task<bool> ExpireHomeAsync(TimeSpan period, CancellationToken cancellationToken)
    {
        return UpdateAsync(keys.Home, ExpireAsync, cancellationToken);

        Task<bool> ExpireAsync(IRawTransaction tx)
        {
            tx.Expire(keys.HomeKey, period);
            if (keys.Owner is not null)
            {
                tx.Index(keys.UnfinishedKey, keys.HomeKey, null);
            }

            return Task.FromResult(true);
        }
    }

    private async Task<MarkState> ReadStateAsync(IRawTransaction tx, string partition)
    {
        var stored = await tx.ReadAsync(keys.FieldIn(partition, StateField)).ConfigureAwait(false);
        return MarkState.Parse(stored);
    }

    private void WriteField(IRawTransaction tx, string partition, string field, string chosen, byte[] result)
    {
        byte[] value = [.. Encoding.UTF8.GetBytes(chosen), .. result];
        tx.Write(keys.FieldIn(partition, field), value, null);
    }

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

    /// <summary>Runs a transaction in each partition that the home hash lists.</summary>
    private Task<bool[]> UpdateOthersAsync(
        MarkState state,
        Action<IRawTransaction, string> change,
        CancellationToken cancellationToken)
    {
        return Task.WhenAll(state.OtherPartitions.Select(UpdateOneAsync));

        Task<bool> UpdateOneAsync(string partition) => UpdateAsync(partition, tx =>
        {
            change(tx, partition);
            return Task.FromResult(true);
        }, cancellationToken);
    }

    /// <summary>Runs a transaction that changes only marks.</summary>
    private Task<T> UpdateAsync<T>(
        string partition,
        Func<IRawTransaction, Task<T>> function,
        CancellationToken cancellationToken)
    {
        return store.TransactAsync(work, RunAsync, options: null, cancellationToken);

        Task<T> RunAsync(IRawTransaction tx)
        {
            tx.Use(keys.KeyIn(partition));
            return function(tx);
        }
    }
}

/// <summary>One field in the chain that leads to the mark of a write; see <see cref="Marks"/>.</summary>
/// <param name="Partition">The partition of the Redis hash that contains the field.</param>
/// <param name="Write">The name of the chain's first field.</param>
/// <param name="Step">The position in the chain. A chain can visit the same partition twice.</param>
internal sealed record MarkSlot(string Partition, string Write, int Step = 0)
{
    public string Field => Step < 2 ? Write : $"{Step}:{Write}";

    public MarkSlot Next(string partition) => new(partition, Write, Step + 1);
}

/// <summary>The data that one partition stores about a write; see <see cref="Marks"/>.</summary>
/// <param name="State">The state of the partition's hash.</param>
/// <param name="Partition">The partition of the write; null if the hash has no field for it.</param>
/// <param name="Result">The bytes that the write has stored.</param>
internal sealed record Mark(MarkState State, string? Partition, byte[] Result)
{
    /// <summary>Gets a value indicating whether the write must not be applied in this partition.</summary>
    public bool IsTaken => State.IsClosed || Partition is not null;
}

/// <summary>Specifies how far a unit of work has come. The value never decreases.</summary>
internal enum MarkPhase
{
    None,
    Open,
    HasNamedWrite,
    Closed,
}

/// <summary>
/// The field <c>state</c> in a Redis hash of <see cref="Marks"/>: the phase as a digit, followed by the hash tags of
/// the other partitions.
/// </summary>
internal sealed record MarkState(MarkPhase Phase, string Tags)
{
    public bool IsClosed => Phase == MarkPhase.Closed;

    /// <summary>Gets a value indicating whether the hash lists no other partition.</summary>
    public bool IsAlone => Tags.Length == 0;

    public IEnumerable<string> OtherPartitions
        => Tags.Split('}', StringSplitOptions.RemoveEmptyEntries).Select(tag => tag + "}");

    public static MarkState Parse(ReadOnlyMemory<byte>? stored)
    {
        if (stored is not { } text)
        {
            return new MarkState(MarkPhase.None, "");
        }

        var phase = (MarkPhase)(text.Span[0] - '0');
        return new MarkState(phase, Encoding.UTF8.GetString(text.Span[1..]));
    }

    public byte[] ToBytes() => Encoding.UTF8.GetBytes($"{Phase:D}{Tags}");
}
