using System.Text;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Stores the sagas of one type. It needs none of the application's classes. Safe for concurrent use.</summary>
/// <remarks>
/// Each saga is in a sorted set for its status. While it rests at a step, it is also in one for its status and that step.
/// </remarks>
internal sealed class SagaStore(RedisStore store, SagaLayout type)
{
    /// <summary>The kinds in all keys of a saga. The rules of a Redis user allow only these.</summary>
    public static readonly string[] KindsOfKeys = ["progress", "cancellation", "signals", "signal-id", "list"];

    private const int PageSize = 50;
    private const int IdsPerRead = 1000;

    // The message of a cancellation deletes its flag. This time matters only if someone deletes the message.
    private static readonly TimeSpan s_maxFlagAge = TimeSpan.FromDays(30);

    private readonly EventType _messages = new(
        typeof(SagaMessage),
        type.ToEventOptions(),
        new EventStream(SagaLayout.StreamOf(type.Name), type.Partitions),
        SagaJson.Default.Options)
    {
        BaggageKeys = store.Events.BaggageKeys,
    };

    public SagaLayout Type => type;

    private PartitionLayout Layout => _messages.Stream.Layout;

    public string KeyOf(string id, string kind = "progress") => $"{Layout.Name}:{kind}:{TagOf(id)}:{id}";

    public void Send(Transaction tx, SagaMessage message) => tx.PublishEntry(_messages, message, message.Headers);

    /// <summary>Sends a cancellation, and sets a flag. Earlier deliveries check the flag before each step.</summary>
    public void Cancel(Transaction tx, string id, string reason)
    {
        Send(tx, SagaMessage.Create(id, SagaCommand.Cancel) with { Reason = reason });
        SetCancellation(tx, KeyOf(id, "cancellation"), Encoding.UTF8.GetBytes(reason));
    }

    public static void SetCancellation(Transaction tx, string key, byte[] reason) => tx.Write(key, reason, s_maxFlagAge);

    /// <summary>Returns the reason of a cancellation whose message has not been delivered yet; null if there is none.</summary>
    public async Task<string?> ReadCancellationAsync(Transaction tx, string id)
    {
        var flag = await tx.ReadAsync(KeyOf(id, "cancellation")).ConfigureAwait(false);
        return ReasonIn(flag);
    }

    /// <inheritdoc cref="ReadCancellationAsync(Transaction, string)"/>
    public async Task<string?> ReadCancellationAsync(string id, CancellationToken cancellationToken)
    {
        var flag = await store.Storage.ReadAsync(KeyOf(id, "cancellation"), cancellationToken).ConfigureAwait(false);
        return ReasonIn(flag.Value);
    }

    public void AssumeNoCancellation(Transaction tx, string id) => tx.Assume(KeyOf(id, "cancellation"), StoredValue.Missing);

    public void DeleteCancellation(Transaction tx, string id) => tx.Write(KeyOf(id, "cancellation"), value: null);

    /// <summary>Requests a repair. A retry or a skip applies only while the saga is at the given visit.</summary>
    public Task RepairAsync(string id, SeenPosition seen, SagaRepair repair, CancellationToken cancellationToken)
    {
        return store.TransactAsync(tx => WriteAsync((Transaction)tx), options: null, cancellationToken);

        async Task WriteAsync(Transaction tx)
        {
            if (repair == SagaRepair.Cancel)
            {
                Cancel(tx, id, SagaNotes.Cancelled);
                return;
            }

            var command = repair switch
            {
                SagaRepair.Retry => SagaCommand.Retry,
                SagaRepair.Skip => SagaCommand.Skip,
                _ => SagaCommand.Abort,
            };
            var message = SagaMessage.Create(id, command) with { Seen = seen };
            Send(tx, message);
            var saga = await ReadAsync(tx, id).ConfigureAwait(false);
            if (saga.TrySetBarrier(message))
            {
                Write(tx, id, saga);
            }
        }
    }

    /// <inheritdoc cref="ISagas.RepairAllAsync"/>
    public async Task<int> RepairAllAsync(SagaRepair repair, SagaStatus status, string? step, CancellationToken cancellationToken)
    {
        OptionRange.CheckDefined<SagaRepair>(repair);

        // All are listed first. A repaired saga moves in the list, and could be skipped at two steps.
        var ids = await ListRepairableAsync(status, step, cancellationToken).ConfigureAwait(false);
        return await RepairEachAsync(repair, ids, saga => IsAt(saga, status, step), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the ids of all sagas with a status, at one step or, if that is null, at any step.</summary>
    /// <exception cref="ArgumentException">Sagas with this status have ended.</exception>
    public async Task<List<string>> ListRepairableAsync(SagaStatus status, string? step, CancellationToken cancellationToken)
    {
        if (status is SagaStatus.Completed or SagaStatus.Undone or SagaStatus.Stopped)
        {
            throw new ArgumentException("A saga that has ended cannot be repaired.", nameof(status));
        }

        var lists = Layout.Tags.Select(tag => ReadIdsAsync(ListOf(tag, status, step), cancellationToken));
        var parts = await Task.WhenAll(lists).ConfigureAwait(false);
        return [.. parts.SelectMany(part => part)];
    }

    /// <summary>Requests a repair of each of these sagas that meets a condition, and returns their number.</summary>
    public async Task<int> RepairEachAsync(
        SagaRepair repair,
        IEnumerable<string> ids,
        Func<SagaInfo, bool> condition,
        CancellationToken cancellationToken)
    {
        var count = 0;
        foreach (var page in ids.Distinct().Chunk(PageSize))
        {
            var sagas = await GetMatchingAsync(page, condition, cancellationToken).ConfigureAwait(false);
            var requests = sagas.Select(saga => RepairAsync(saga.Id, saga.Position, repair, cancellationToken));
            await Task.WhenAll(requests).ConfigureAwait(false);
            count += sagas.Count;
        }

        return count;
    }

    /// <summary>Returns true if a saga has a status, and is at a step unless that is null.</summary>
    public static bool IsAt(SagaInfo saga, SagaStatus status, string? step) => saga.Status == status && (step is null || saga.Step == step);

    /// <summary>Returns a saga; null if it has not started, or was deleted.</summary>
    public async Task<SagaInfo?> GetAsync(string id, CancellationToken cancellationToken)
    {
        // A cancellation moves from its flag into the record, so this order always finds it.
        var cancellation = await ReadCancellationAsync(id, cancellationToken).ConfigureAwait(false);
        var stored = await store.Storage.ReadAsync(KeyOf(id), cancellationToken).ConfigureAwait(false);
        var saga = SagaRecord.Parse(stored.Value);
        saga.CancellationReason ??= cancellation;
        return saga.Status is null ? null : new SagaInfo(type.Name, id, saga);
    }

    public async Task<SagaRecord> ReadAsync(Transaction tx, string id)
    {
        var key = KeyOf(id);
        tx.Use(key);
        return SagaRecord.Parse(await tx.ReadAsync(key).ConfigureAwait(false));
    }

    /// <summary>Changes a saga that the transaction has read, and makes sure that a message or a timer continues it.</summary>
    /// <param name="tx">The transaction.</param>
    /// <param name="id">The id of the saga.</param>
    /// <param name="saga">The record.</param>
    /// <param name="change">The function that changes the record. It gets the current time.</param>
    /// <param name="turn">The delivery that makes the change, and may continue the saga itself; null if there is none.</param>
    public void Change(Transaction tx, string id, SagaRecord saga, Action<DateTimeOffset> change, ISagaTurn? turn)
    {
        var now = store.Clock.GetUtcNow();
        var earlierLists = ListsOf(id, saga);
        var earlierTag = saga.Tag;
        var hadTimer = saga.DueAt is not null;
        change(now);

        var hasNewTag = saga.Tag != earlierTag;
        var continuesHere = hasNewTag && saga is { Tag: not null, DueAt: null } && turn is not null && turn.MayContinue(saga);
        if (continuesHere)
        {
            saga.Tag = turn!.Message.Tag;
        }

        if (saga.HasEnded)
        {
            new SignalQueue(this, tx, id, saga).Clear();
        }

        saga.ChangedAt = now;
        Write(tx, id, saga);

        // A turn is short, so its steps need not renew the time in a list.
        var lists = ListsOf(id, saga);
        Index(tx, earlierLists.Except(lists), id, time: null);
        if (!continuesHere || hadTimer || !lists.SetEquals(earlierLists))
        {
            Index(tx, lists, id, ListTimeOf(saga, now));
        }

        if (hasNewTag && hadTimer && saga.DueAt is null)
        {
            tx.CancelScheduled(_messages, id);
        }

        if (hasNewTag && !continuesHere)
        {
            RequestDelivery(tx, id, saga, now);
        }
    }

    /// <summary>Stores a record whose status, step and tag have not changed.</summary>
    public void Write(Transaction tx, string id, SagaRecord saga) => tx.Write(KeyOf(id), saga.ToBytes());

    public void Delete(Transaction tx, string id, SagaRecord saga)
    {
        tx.Write(KeyOf(id), value: null);
        new SignalQueue(this, tx, id, saga).Clear();
        Index(tx, ListsOf(id, saga), id, time: null);
    }

    /// <summary>Counts the sagas with the given status, optionally filtered by step or due time.</summary>
    public async Task<long> CountAsync(
        SagaStatus status,
        string? step = null,
        DateTimeOffset? dueBefore = null,
        CancellationToken cancellationToken = default)
    {
        var maxScore = dueBefore?.ToUnixTimeMilliseconds() ?? double.PositiveInfinity;
        var queries = Layout.Tags.Select(tag => store.Storage.CountAsync(ListOf(tag, status, step), maxScore, cancellationToken));
        var counts = await Task.WhenAll(queries).ConfigureAwait(false);
        return counts.Sum();
    }

    /// <inheritdoc cref="ISagas.ListAsync"/>
    public async Task<Page<SagaInfo>> ListAsync(
        SagaStatus status,
        string? step,
        string? cursor,
        CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var queries = Layout.Tags.Select(
            tag => store.Storage.ListAsync(ListOf(tag, status, step), after, PageSize + 1, descending: true, cancellationToken));
        var parts = await Task.WhenAll(queries).ConfigureAwait(false);
        var entries = parts.SelectMany(part => part).OrderDescending(IndexEntry.Order).ToList();

        var ids = entries.Take(PageSize).Select(entry => entry.Id);
        var matching = await GetMatchingAsync(ids, saga => IsAt(saga, status, step), cancellationToken).ConfigureAwait(false);
        var next = entries.Count > PageSize ? entries[PageSize - 1].ToCursor() : null;
        return new Page<SagaInfo>(matching, next);
    }

    private static string? ReasonIn(ReadOnlyMemory<byte>? flag) => flag is { } text ? Encoding.UTF8.GetString(text.Span) : null;

    private static void Index(Transaction tx, IEnumerable<string> lists, string id, DateTimeOffset? time)
    {
        foreach (var list in lists)
        {
            tx.Index(list, id, time?.ToUnixTimeMilliseconds());
        }
    }

    /// <summary>Returns the time by which a list sorts a saga. A wait without a deadline is never overdue.</summary>
    private static DateTimeOffset ListTimeOf(SagaRecord saga, DateTimeOffset now)
        => saga.DueAt ?? (saga.Status == SagaStatus.Waiting ? now + SagaDefinition.MaxWait : now);

    /// <summary>Reads a whole list in ascending order. A retry gives its saga a later time, so the read cannot miss it.</summary>
    private async Task<HashSet<string>> ReadIdsAsync(string list, CancellationToken cancellationToken)
    {
        HashSet<string> ids = [];
        IndexEntry[] entries = [];
        do
        {
            entries = await store.Storage.ListAsync(list, entries.LastOrDefault(), IdsPerRead, descending: false, cancellationToken)
                .ConfigureAwait(false);
            ids.UnionWith(entries.Select(entry => entry.Id));
        }
        while (entries.Length == IdsPerRead);

        return ids;
    }

    /// <summary>Returns the listed sagas that still meet a condition.</summary>
    private async Task<List<SagaInfo>> GetMatchingAsync(
        IEnumerable<string> ids,
        Func<SagaInfo, bool> condition,
        CancellationToken cancellationToken)
    {
        var found = await Task.WhenAll(ids.Select(id => GetAsync(id, cancellationToken))).ConfigureAwait(false);
        return [.. found.OfType<SagaInfo>().Where(condition)];
    }

    private void RequestDelivery(Transaction tx, string id, SagaRecord saga, DateTimeOffset now)
    {
        if (saga.Tag is null)
        {
            return;
        }

        var message = new SagaMessage(id, SagaCommand.Continue, saga.Tag);
        if (saga.DueAt is not { } dueAt)
        {
            Send(tx, message);
            return;
        }

        // A deadline is already on Redis's clock. Other times come from this instance's clock, so Redis gets them as delays.
        TimeSpan? delay = saga.Deadline == dueAt ? null : dueAt - now;
        var isRetry = saga.Status is SagaStatus.Running or SagaStatus.Undoing or SagaStatus.Stuck;
        tx.Schedule(_messages, message, dueAt, delay, key: id, isRetry: isRetry);
    }

    private string TagOf(string id) => Layout.Tags[Layout.NumberOf(id)];

    private string ListOf(string tag, SagaStatus status, string? step) => $"{Layout.Name}:list:{tag}:{status}/{step}";

    private HashSet<string> ListsOf(string id, SagaRecord saga)
    {
        if (saga.Status is not { } status)
        {
            return [];
        }

        var isMoving = saga is { DueAt: null, Status: SagaStatus.Running or SagaStatus.Undoing };
        var tag = TagOf(id);
        return [ListOf(tag, status, step: null), ListOf(tag, status, isMoving ? null : saga.Step)];
    }
}
