namespace AspireRedis.Coordination;

/// <summary>Stores the processes of one type. It needs none of the application's classes. Safe for concurrent use.</summary>
/// <remarks>Each process is in two sorted sets: one for its status, and one for its status and step.</remarks>
internal sealed class ProcessStore(RedisStore store, ProcessLayout type)
{
    private const int PageSize = 50;

    private readonly EventType _messages = new(
        typeof(ProcessMessage),
        type.ToEventOptions(),
        new EventStream(ProcessLayout.StreamOf(type.Name), type.Partitions),
        ProcessJson.Default.Options);

    public ProcessLayout Type => type;

    private PartitionLayout Layout => _messages.Stream.Layout;

    public string KeyOf(string id) => $"{Layout.Name}:progress:{TagOf(id)}:{id}";

    public void Send(Transaction tx, ProcessMessage message) => tx.PublishEntry(_messages, message);

    public Task SendAsync(ProcessMessage message, CancellationToken cancellationToken)
        => store.WriteAsync(tx => Send((Transaction)tx, message), options: null, cancellationToken);

    /// <summary>Returns a process; null if it has not started, or was deleted.</summary>
    public async Task<ProcessInfo?> GetAsync(string id, CancellationToken cancellationToken)
    {
        var stored = await store.Storage.ReadAsync(KeyOf(id), cancellationToken).ConfigureAwait(false);
        var process = ProcessRecord.Parse(stored.Value);
        return process.Status is null ? null : new ProcessInfo(type.Name, id, process);
    }

    public async Task<ProcessRecord> ReadAsync(Transaction tx, string id)
    {
        var key = KeyOf(id);
        tx.Use(key);
        return ProcessRecord.Parse(await tx.ReadAsync(key).ConfigureAwait(false));
    }

    /// <summary>Changes a process that the transaction has read, and requests its next delivery.</summary>
    public void Change(Transaction tx, string id, ProcessRecord process, Action<DateTimeOffset> change)
    {
        var now = store.Clock.GetUtcNow();
        var earlierLists = ListsOf(id, process);
        var earlierTag = process.Tag;
        var hadTimer = process.DueAt is not null;
        change(now);

        process.ChangedAt = now;
        tx.Write(KeyOf(id), process.ToBytes(), timeToLive: null);
        var lists = ListsOf(id, process);
        Index(tx, earlierLists.Except(lists), id, time: null);
        Index(tx, lists, id, process.DueAt ?? now);
        if (process.Tag is null || process.Tag == earlierTag)
        {
            return;
        }

        var message = new ProcessMessage(id, ProcessCommand.Continue) { Tag = process.Tag };
        if (process.DueAt is { } dueAt)
        {
            tx.Schedule(_messages, message, dueAt, dueAt - now, key: id);
            return;
        }

        if (hadTimer)
        {
            tx.CancelScheduled(_messages, id);
        }

        Send(tx, message);
    }

    public void Delete(Transaction tx, string id, ProcessRecord process)
    {
        tx.Write(KeyOf(id), value: null, timeToLive: null);
        Index(tx, ListsOf(id, process), id, time: null);
    }

    /// <summary>Counts the processes with the given status, optionally filtered by step or due time.</summary>
    public async Task<long> CountAsync(
        ProcessStatus status,
        string? step = null,
        DateTimeOffset? dueBefore = null,
        CancellationToken cancellationToken = default)
    {
        var maxScore = dueBefore?.ToUnixTimeMilliseconds() ?? double.PositiveInfinity;
        var queries = Layout.Tags.Select(tag => store.Storage.CountAsync(ListOf(tag, status, step), maxScore, cancellationToken));
        var counts = await Task.WhenAll(queries).ConfigureAwait(false);
        return counts.Sum();
    }

    /// <inheritdoc cref="IProcesses.ListAsync"/>
    public async Task<Page<ProcessInfo>> ListAsync(
        ProcessStatus status,
        string? step,
        string? cursor,
        CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var queries = Layout.Tags.Select(
            tag => store.Storage.ListAsync(ListOf(tag, status, step), after, PageSize + 1, descending: true, cancellationToken));
        var parts = await Task.WhenAll(queries).ConfigureAwait(false);
        var entries = parts.SelectMany(part => part).OrderDescending(IndexEntry.Order).ToList();

        var reads = entries.Take(PageSize).Select(entry => GetAsync(entry.Id, cancellationToken));
        var found = await Task.WhenAll(reads).ConfigureAwait(false);
        var matching = found.OfType<ProcessInfo>().Where(process => process.Status == status && (step is null || process.Step == step));
        var next = entries.Count > PageSize ? entries[PageSize - 1].ToCursor() : null;
        return new Page<ProcessInfo>([.. matching], next);
    }

    private static void Index(Transaction tx, IEnumerable<string> lists, string id, DateTimeOffset? time)
    {
        foreach (var list in lists)
        {
            tx.Index(list, id, time?.ToUnixTimeMilliseconds());
        }
    }

    private string TagOf(string id) => Layout.Tags[Layout.NumberOf(id)];

    private string ListOf(string tag, ProcessStatus status, string? step) => $"{Layout.Name}:list:{tag}:{status}/{step}";

    private HashSet<string> ListsOf(string id, ProcessRecord process)
        => process.Status is { } status ? [ListOf(TagOf(id), status, step: null), ListOf(TagOf(id), status, process.Step)] : [];
}
