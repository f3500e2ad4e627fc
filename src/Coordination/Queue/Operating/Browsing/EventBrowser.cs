using System.Globalization;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Queue;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Selects the events of a stream that are in one state.</summary>
/// <param name="Stream">The name of the stream.</param>
/// <param name="Group">The group. Without one, all entries count as waiting. Dead and scheduled events need none.</param>
/// <param name="State">The state of the events.</param>
/// <param name="Cursor">The cursor of the entry after which to start; null to start at the beginning.</param>
internal sealed record EventQuery(string Stream, string? Group, EventState State, string? Cursor)
{
    /// <summary>Gets a value indicating whether to read only the entry at the cursor or, if it is gone, the next one.</summary>
    public bool IsSingle { get; init; }

    /// <summary>Gets a value indicating whether to load large values. Otherwise, see <see cref="StoredEvent.IsPartial"/>.</summary>
    public bool IsWhole { get; init; }

    /// <summary>Gets the value that a field of the event must have; null for any event.</summary>
    public string? Id { get; init; }

    /// <summary>Gets the fairness key whose <see cref="KeyBacklog"/> to read; null for all events.</summary>
    public string? FairnessKey { get; init; }

    /// <summary>Gets the latest due time of a scheduled event; null for any time.</summary>
    public DateTimeOffset? DueBy { get; init; }

    /// <summary>Gets the key of the only partition to read; null for all partitions.</summary>
    public string? PartitionKey { get; init; }

    /// <summary>Gets the number of the only partition to read, as an alternative to <see cref="PartitionKey"/>.</summary>
    public int? PartitionNumber { get; init; }
}

/// <summary>Reads the events of a stream for operators, in commands that are too small to delay other clients.</summary>
internal sealed class EventBrowser(RedisDeployment deployment, EventTypes events)
{
    // On a slow machine, Redis needs about 5 ms to read this many entries.
    public const int MaxEntries = 100;

    private const CommandFlags Flags = CommandFlags.DemandMaster;

    // A script unpacks each scheduled event, which takes much longer than reading an entry.
    private const int MaxTimers = 50;

    private static readonly RedisScript s_retryNow = RedisScript.Load<EventBrowser>("retry-now", repeatable: true);
    private static readonly RedisScript s_entries
        = RedisScript.Load<EventBrowser>("read-entries", repeatable: true).ForAnyRegion();
    private static readonly RedisScript s_scheduled
        = RedisScript.Load<EventBrowser>("list-scheduled", repeatable: true).ForAnyRegion();

    /// <summary>Returns the numbers of a stream's entries and dead letters.</summary>
    public async Task<(long Length, long Dead)> CountAsync(string stream, CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        var length = await SumLengthsAsync(part => part.Key).ConfigureAwait(false);
        var dead = await SumLengthsAsync(part => StreamKeys.DeadLettersOf(part.Key)).ConfigureAwait(false);
        return (length, dead);

        async Task<long> SumLengthsAsync(Func<StreamPart, string> keyOf)
        {
            var counting = parts.Select(
                part => RunAsync(part, database => database.StreamLengthAsync(keyOf(part), Flags), cancellationToken));
            var lengths = await Task.WhenAll(counting).ConfigureAwait(false);
            return lengths.Sum();
        }
    }

    /// <summary>Reads one partition after another. Dead and done events come newest first, and the others oldest first.</summary>
    /// <returns>A row and a size for each entry, so that callers can limit the work. The event is null if it is not selected.</returns>
    /// <exception cref="ArgumentException">The cursor is invalid.</exception>
    public async IAsyncEnumerable<(StoredEvent? Event, string Cursor, long Size)> ReadAsync(
        EventQuery query,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(query.Stream, deployment, cancellationToken).ConfigureAwait(false);
        var (first, position) = Parse(query.Cursor, query.State);
        first = query.PartitionNumber ?? first;
        var last = query.PartitionNumber ?? parts.Count - 1;
        if (query.PartitionKey is not null)
        {
            first = events.StreamOf(query.Stream).Layout.NumberOf(query.PartitionKey);
            last = first;
        }

        for (var number = first; number <= last; number++, position = null)
        {
            var part = parts[number];
            StreamGroupInfo? group = null;
            if (query.State is not (EventState.Dead or EventState.Scheduled))
            {
                group = await FindGroupAsync(part, query.Group, cancellationToken).ConfigureAwait(false);
            }

            if (query is { State: EventState.Done, IsSingle: false } && IsUnread(position, group))
            {
                // The group was restarted. Continue with the first entry that is still in this state.
                position = null;
            }

            while (true)
            {
                var rows = await ReadRowsAsync(query, part, group, position, cancellationToken).ConfigureAwait(false);
                if (rows.Length == 0)
                {
                    break;
                }

                foreach (var row in rows)
                {
                    position = row.Position;
                    var selected = IsSelected(query, row.Event) ? row.Event : null;
                    yield return (selected, $"{number}/{position}", row.Size);
                }

                if (query.IsSingle)
                {
                    yield break;
                }
            }
        }
    }

    /// <summary>Ends the delay before an entry's retry. Returns false if the entry is not pending.</summary>
    public async Task<bool> RetryAsync(
        StreamPart part,
        string group,
        string entryId,
        CancellationToken cancellationToken)
    {
        var target = new RedisGroup(deployment, part, group);
        return (bool)await target.RunAsync(s_retryNow, [entryId, part.ChannelIn(deployment)], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads the first entries of a range, up to about 128 KB. Only an empty result means that the range has ended.</summary>
    /// <remarks>If the range ends with <c>-</c>, the newest entries come first.</remarks>
    public static async Task<StreamEntryReply[]> RangeAsync(
        RedisDeployment deployment,
        RedisKey key,
        string start,
        string end,
        int count,
        bool isWhole,
        CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [start, end, count, end == "-", isWhole];
        var reply = await deployment.EvaluateAsync(s_entries, [key], arguments, cancellationToken)
            .ConfigureAwait(false);
        return StreamEntryReply.ParseAll(reply);
    }

    private static (int Part, string? Position) Parse(string? cursor, EventState state)
    {
        if (cursor is null)
        {
            return (0, null);
        }

        if (cursor.Split('/', 2) is [var part, var position]
            && int.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            && IsPosition(position, state))
        {
            return (number, position);
        }

        throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
    }

    private static bool IsPosition(string position, EventState state)
    {
        if (state != EventState.Scheduled)
        {
            return StreamEntryId.IsValid(position);
        }

        return position.Split('/', 2) is [var due, _] && long.TryParse(due, CultureInfo.InvariantCulture, out _);
    }

    /// <summary>Returns true if there is an entry id, and the group has not read that far.</summary>
    private static bool IsUnread(string? entryId, StreamGroupInfo? group)
        => entryId is not null && StreamEntryId.Parse(entryId).CompareTo(StreamEntryId.Parse(group?.LastDeliveredId ?? "0-0")) > 0;

    private static EventRow DeadLetterRowOf(StreamPart part, StreamEntryReply entry)
    {
        var letter = RedisDeadLetters.Read(part, entry);
        return new EventRow(entry.Id, letter is null ? null : StoredEvent.Of(letter), entry.Size);
    }

    private static bool IsSelected(EventQuery query, StoredEvent? stored)
    {
        if (stored is null)
        {
            return false;
        }

        if (query.Id is not null && !stored.HasValue(query.Id))
        {
            return false;
        }

        if (query.FairnessKey is not null && stored.Fields.GetValueOrDefault(StreamFields.FairnessKey) != query.FairnessKey)
        {
            return false;
        }

        var addressee = stored.Group ?? stored.Fields.GetValueOrDefault(StreamFields.OnlyFor);
        return query.Group is null || addressee is null || addressee == query.Group;
    }

    private async Task<StreamGroupInfo?> FindGroupAsync(
        StreamPart part,
        string? group,
        CancellationToken cancellationToken)
    {
        var groups = await RedisGroup.ListAsync(deployment, part, cancellationToken).ConfigureAwait(false);
        foreach (var info in groups)
        {
            if (info.Name == group)
            {
                return info;
            }
        }

        return null;
    }

    private async Task<EventRow[]> ReadRowsAsync(
        EventQuery query,
        StreamPart part,
        StreamGroupInfo? group,
        string? position,
        CancellationToken token)
    {
        var start = position is null || query.IsSingle ? position : $"({position}";
        switch (query.State)
        {
            case EventState.Scheduled:
                return await ScheduledAsync(query, part, position, token).ConfigureAwait(false);
            case EventState.Dead:
                var letters = await ReadRangeAsync(StreamKeys.DeadLettersOf(part.Key), start ?? "+", "-")
                    .ConfigureAwait(false);
                return Array.ConvertAll(letters, entry => DeadLetterRowOf(part, entry));
            case EventState.Waiting:
                return await ReadWaitingAsync().ConfigureAwait(false);
            case EventState.Done when group is { } found:
                var delivered = await ReadRangeAsync(part.Key, start ?? found.LastDeliveredId!, "-")
                    .ConfigureAwait(false);
                return await DoneAsync(part, found, delivered, token).ConfigureAwait(false);
            case EventState.Pending:
                return await ReadUnfinishedAsync().ConfigureAwait(false);
            default:
                return [];
        }

        async Task<EventRow[]> ReadWaitingAsync()
        {
            var isUnread = IsUnread(position, group);
            var queued = isUnread ? [] : await ReadUnfinishedAsync().ConfigureAwait(false);

            // An event belongs to the backlog of its key only once the group has read it.
            if (queued.Length > 0 || query.FairnessKey is not null)
            {
                return queued;
            }

            var from = isUnread || query.IsSingle ? start : null;
            var unread = await ReadRangeAsync(part.Key, from ?? $"({group?.LastDeliveredId ?? "0-0"}", "+").ConfigureAwait(false);
            return Array.ConvertAll(unread, entry => new EventRow(entry.Id, StoredEvent.Of(part, entry), entry.Size));
        }

        Task<EventRow[]> ReadUnfinishedAsync()
        {
            if (group is not { PendingMessageCount: > 0 } found)
            {
                return Task.FromResult<EventRow[]>([]);
            }

            return new UnfinishedEvents(new RedisGroup(deployment, part, found.Name)).ReadAsync(query, start ?? "-", token);
        }

        Task<StreamEntryReply[]> ReadRangeAsync(string key, string from, string to)
        {
            return RangeAsync(deployment, key, from, to, query.IsSingle ? 1 : MaxEntries, query.IsWhole, token);
        }
    }

    private async Task<EventRow[]> DoneAsync(
        StreamPart part,
        StreamGroupInfo group,
        StreamEntryReply[] entries,
        CancellationToken token)
    {
        HashSet<string> pending = [];
        if (entries.Length > 0 && group.PendingMessageCount > 0)
        {
            // A deleted entry can still be pending, so the range can have more pending ids than entries.
            var listed = entries.Select(entry => entry.Id).ToHashSet();
            var from = entries[^1].Id;
            while (from is not null)
            {
                var replies = await ListPendingAsync(part, group, from, entries[0].Id, token).ConfigureAwait(false);
                var ids = Array.ConvertAll(replies, reply => (string)reply[0]!);
                pending.UnionWith(ids.Where(listed.Contains));
                from = ids.Length == MaxEntries ? $"({ids[^1]}" : null;
            }
        }

        return Array.ConvertAll(entries, RowOf);

        EventRow RowOf(StreamEntryReply entry)
        {
            var stored = pending.Contains(entry.Id) ? null : StoredEvent.Of(part, entry);
            return new EventRow(entry.Id, stored, entry.Size);
        }
    }

    private async Task<RedisResult[]> ListPendingAsync(
        StreamPart part,
        StreamGroupInfo group,
        string from,
        string to,
        CancellationToken cancellationToken)
    {
        object[] arguments = [(RedisKey)part.Key, group.Name, from, to, MaxEntries];
        var reply = await RunAsync(
            part, database => database.ExecuteAsync("XPENDING", arguments, Flags), cancellationToken)
            .ConfigureAwait(false);
        return (RedisResult[])reply!;
    }

    private async Task<EventRow[]> ScheduledAsync(
        EventQuery query,
        StreamPart part,
        string? position,
        CancellationToken token)
    {
        var count = query.IsSingle ? 1 : MaxTimers;
        RedisValue[] arguments = [count, query.IsWhole, !query.IsSingle, .. position?.Split('/', 2) ?? []];
        var reply = await deployment.EvaluateAsync(s_scheduled, StreamKeys.ScheduleOf(part.Key), arguments, token)
            .ConfigureAwait(false);
        var dueBy = query.DueBy ?? DateTimeOffset.MaxValue;
        return [.. StreamEntryReply.ParseAll(reply).Select(RowOf).TakeWhile(row => row.Event!.At <= dueBy)];

        static EventRow RowOf(StreamEntryReply timer)
        {
            var dueAndId = timer.Id.Split('/', 2);
            var due = StreamFields.AppendedAt($"{dueAndId[0]}-0");
            var stored = new StoredEvent(dueAndId[1], due, StreamFields.ToText(timer.Fields));
            return new EventRow(timer.Id, stored, timer.Size);
        }
    }

    private Task<T> RunAsync<T>(StreamPart part, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
    {
        return deployment.RunAsync(part.Key, command, repeatable: true, cancellationToken);
    }
}
