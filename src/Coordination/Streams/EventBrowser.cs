using System.Globalization;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Streams.Consuming;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the events of a stream for operators, in commands that are too small to delay other clients.</summary>
internal sealed class EventBrowser(RedisDeployment deployment, EventTypes events)
{
    private const CommandFlags Flags = CommandFlags.DemandMaster;

    // A script unpacks each timer, which takes much longer than reading an entry.
    private const int MaxTimers = 50;

    private static readonly RedisScript s_scheduled = RedisScript.Load<EventBrowser>("list-scheduled", repeatable: true).ForAnyRegion();

    /// <summary>Returns the groups of a stream, and the numbers of its entries and dead letters.</summary>
    public async Task<(string[] Groups, long Length, long Dead)> DescribeAsync(string stream, CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        var names = await Task.WhenAll(parts.Select(part => RedisConsumerGroups.NamesAsync(deployment, part, cancellationToken)))
            .ConfigureAwait(false);
        var lengths = await Task.WhenAll(parts.Select(part => RunAsync(part, database => Task.WhenAll(
            database.StreamLengthAsync(part.Key, Flags), database.StreamLengthAsync(StreamKeys.DeadLettersOf(part.Key), Flags)),
            cancellationToken))).ConfigureAwait(false);
        return ([.. names.SelectMany(ofPart => ofPart).Distinct().Order(StringComparer.Ordinal)],
            lengths.Sum(ofPart => ofPart[0]), lengths.Sum(ofPart => ofPart[1]));
    }

    /// <summary>Reads one partition after another. Dead and done events come newest first, and the others oldest first.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="group">The group. Without one, all entries count as waiting. Dead and scheduled events need none.</param>
    /// <param name="state">The state of the events.</param>
    /// <param name="cursor">The cursor of the entry after which to start; null to start at the beginning.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>A row for each entry, so that the caller can limit the work. The event is null if it is not selected.</returns>
    /// <exception cref="ArgumentException">The cursor is invalid.</exception>
    public async IAsyncEnumerable<(StoredEvent? Event, string Cursor)> ReadAsync(
        string stream, string? group, EventState state, string? cursor, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        var ((first, after), size) = (Parse(cursor, state), new ReadSize());
        for (var number = first; number < parts.Count; number++, after = null)
        {
            var part = parts[number];
            var info = state is EventState.Dead or EventState.Scheduled ? null
                : await FindGroupAsync(part, group, cancellationToken).ConfigureAwait(false);
            while (true)
            {
                var count = Math.Min(size.CountToBrowse(), state == EventState.Scheduled ? MaxTimers : int.MaxValue);
                var rows = await ((state, info) switch
                {
                    (EventState.Dead, _) => DeadAsync(part, after, count, cancellationToken),
                    (EventState.Scheduled, _) => ScheduledAsync(part, after, count, cancellationToken),
                    (EventState.Waiting, _) => WaitingAsync(part, after ?? info?.LastDeliveredId, count, cancellationToken),
                    (EventState.Pending, { } found) => PendingAsync(part, found, after, count, cancellationToken),
                    (EventState.Done, { } found) => DoneAsync(part, found, after, count, cancellationToken),
                    _ => Task.FromResult<Row[]>([]),
                }).ConfigureAwait(false);
                size.Learn(rows.Sum(row => ReadSize.Measure(row.Raw)), rows.Length);
                foreach (var row in rows)
                {
                    after = row.Position;
                    var addressee = row.Event?.Group ?? row.Event?.Fields.GetValueOrDefault(StreamFields.OnlyFor) ?? group;
                    yield return (group is null || addressee == group ? row.Event : null, $"{number}/{after}");
                }
                if (rows.Length < count)
                {
                    break;
                }
            }
        }
    }

    private static (int Part, string? After) Parse(string? cursor, EventState state)
        => cursor is null ? (0, null)
        : cursor.Split('/', 2) is [var part, var after] && int.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var n)
            && (state != EventState.Scheduled ? StreamEntryId.IsValid(after)
                : after.Split('/', 2) is [var due, _] && long.TryParse(due, CultureInfo.InvariantCulture, out _)) ? (n, after)
        : throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));

    private static Row RowOf(StreamPart part, StreamEntry entry) => new(entry.Id!, entry.Values, new StoredEvent(
        RedisDeadLetters.IdOf(part, entry.Id!), StreamFields.AppendedAt(entry.Id!), StreamFields.ToText(entry.Values)));

    private async Task<StreamGroupInfo?> FindGroupAsync(StreamPart part, string? group, CancellationToken cancellationToken)
        => (await RedisConsumerGroups.InfoAsync(deployment, part, cancellationToken).ConfigureAwait(false))
            .Where(info => StreamKeys.GroupOf(info.Name) == group).Cast<StreamGroupInfo?>().FirstOrDefault();

    private async Task<Row[]> DeadAsync(StreamPart part, string? before, int count, CancellationToken cancellationToken)
        => Array.ConvertAll(await BackwardsAsync(
            part, StreamKeys.DeadLettersOf(part.Key), before is null ? "+" : $"({before}", count, cancellationToken).ConfigureAwait(false),
            entry => new Row(entry.Id!, entry.Values, RedisDeadLetters.Read(part, entry) is { } letter ? StoredEvent.Of(letter) : null));

    private async Task<Row[]> WaitingAsync(StreamPart part, string? after, int count, CancellationToken cancellationToken)
        => Array.ConvertAll(await RunAsync(
            part, database => database.StreamRangeAsync(part.Key, $"({after ?? "0-0"}", "+", count, flags: Flags), cancellationToken)
            .ConfigureAwait(false), entry => RowOf(part, entry));

    private async Task<Row[]> DoneAsync(StreamPart part, StreamGroupInfo group, string? before, int count, CancellationToken token)
    {
        var entries = await BackwardsAsync(part, part.Key, before is null ? group.LastDeliveredId! : $"({before}", count, token)
            .ConfigureAwait(false);
        // A deleted entry can still be pending, so the range can have more pending ids than entries.
        var pending = entries.Length == 0 || group.PendingMessageCount == 0 ? []
            : (await ListPendingAsync(part, group, entries[^1].Id!, entries[0].Id!, 2 * count, token).ConfigureAwait(false))
                .Select(entry => (string)entry[0]!).ToHashSet();
        return Array.ConvertAll(entries, entry => pending.Contains(entry.Id!) ? new(entry.Id!, entry.Values, null) : RowOf(part, entry));
    }

    private async Task<Row[]> PendingAsync(StreamPart part, StreamGroupInfo group, string? after, int count, CancellationToken token)
    {
        var pending = await ListPendingAsync(part, group, $"({after ?? "0-0"}", "+", count, token).ConfigureAwait(false);
        return await Task.WhenAll(pending.Select(async reply =>
        {
            var id = (string)reply[0]!;
            if (await RunAsync(part, database => database.StreamRangeAsync(part.Key, id, id, 1, flags: Flags), token).ConfigureAwait(false)
                is not [var entry])
            {
                return new Row(id, [], null);
            }
            var key = StreamKeys.FailureOf(part.Key, StreamKeys.GroupOf(group.Name), id);
            var failure = (string?)await RunAsync(part, database => database.StringGetAsync(key, Flags), token).ConfigureAwait(false);
            var row = RowOf(part, entry);
            return row with
            {
                Event = row.Event! with
                {
                    Consumer = (string?)reply[1], Deliveries = new DeliveryCount((long)reply[3]).Deliveries,
                    Error = failure?.Split('\n')[0].TrimEnd(), StackTrace = failure,
                },
            };
        })).ConfigureAwait(false);
    }

    private async Task<RedisResult[]> ListPendingAsync(
        StreamPart part, StreamGroupInfo group, string from, string to, int count, CancellationToken cancellationToken)
        => (RedisResult[])(await RunAsync(
            part, database => database.ExecuteAsync("XPENDING", [(RedisKey)part.Key, group.Name, from, to, count], Flags),
            cancellationToken).ConfigureAwait(false))!;

    private async Task<Row[]> ScheduledAsync(StreamPart part, string? after, int count, CancellationToken cancellationToken)
        => Array.ConvertAll((RedisResult[])(await deployment.EvaluateAsync(s_scheduled, StreamKeys.ScheduleOf(part.Key),
            [count, .. (after?.Split('/', 2) ?? []).Select(text => (RedisValue)text)], cancellationToken).ConfigureAwait(false))!, timer =>
        {
            var (id, due) = ((string)timer[0]!, (long)timer[1]);
            NameValueEntry[] fields = [.. ((RedisValue[])timer[2]!).Chunk(2).Select(pair => new NameValueEntry(pair[0], pair[1]))];
            return new Row($"{due}/{id}", fields, new StoredEvent(id, StreamFields.AppendedAt($"{due}-0"), StreamFields.ToText(fields)));
        });

    /// <remarks>
    /// If no entry precedes the end of the range, <c>XREVRANGE</c> reads the whole stream (about 100 ms for 250,000 entries with Redis
    /// 7.0.15). <c>XRANGE</c> detects this case at once.
    /// </remarks>
    private Task<StreamEntry[]> BackwardsAsync(StreamPart part, RedisKey key, string end, int count, CancellationToken cancellationToken)
        => RunAsync(part, async database => await database.StreamRangeAsync(key, "-", end, 1, flags: Flags).ConfigureAwait(false) is []
            ? [] : await database.StreamRangeAsync(key, "-", end, count, Order.Descending, Flags).ConfigureAwait(false), cancellationToken);

    private Task<T> RunAsync<T>(StreamPart part, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
        => deployment.RunAsync(part.Key, command, repeatable: true, cancellationToken);

    private sealed record Row(string Position, NameValueEntry[] Raw, StoredEvent? Event);
}
