using System.Globalization;
using System.Runtime.CompilerServices;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Lists, requeues and deletes dead letters: events that a consumer group could not handle.</summary>
/// <remarks>
/// All methods throw <see cref="RedisUnavailableException"/> if no primary accepted the command in time, and
/// <see cref="RedisOutcomeUnknownException"/> if the reply was lost. In the second case, the change may have been made, and you can repeat
/// the call.
/// Safe for concurrent use.
/// </remarks>
/// <param name="deployment">The Redis deployment. It connects on first use.</param>
public sealed class DeadLetters(RedisDeployment deployment)
{
    /// <summary>The maximum number of dead letters that one call lists or requeues.</summary>
    public const int MaxPage = 1000;

    // The maximum number of dead letters that one call checks against a filter.
    private const int MaxScanned = 100_000;

    private static readonly RedisScript s_requeue = RedisScript.Load<DeadLetters>("requeue");

    private readonly RedisDeployment _deployment = deployment ?? throw new ArgumentNullException(nameof(deployment));

    /// <summary>Lists the dead letters of a stream, oldest first.</summary>
    /// <param name="stream">The key of the stream that the events came from.</param>
    /// <param name="group">The group that could not handle the events; null for all groups.</param>
    /// <param name="after"><see cref="DeadLetterPage.Next"/> of the previous page; null for the first page.</param>
    /// <param name="count">The maximum number of dead letters, from 1 to <see cref="MaxPage"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<DeadLetterPage> ListAsync(
        string stream, string? group = null, string? after = null, int count = 100, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxPage);
        var items = new List<DeadLetter>(count);
        await foreach (var letter in ReadAsync(stream, StreamEntryId.Normalise(after ?? "0-0"), "+", count, cancellationToken)
            .ConfigureAwait(false))
        {
            if (group is null || letter.Group == group)
            {
                items.Add(letter);
                if (items.Count == count)
                {
                    return new DeadLetterPage(items, letter.Id);
                }
            }
        }
        return new DeadLetterPage(items, null);
    }

    /// <summary>Returns a dead letter, or null if it does not exist.</summary>
    public async Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        id = StreamEntryId.Normalise(id);
        return await RangeAsync(stream, id, id, 1, Order.Ascending, cancellationToken)
            .ConfigureAwait(false) is [var entry] ? Read(stream, entry) : null;
    }

    /// <summary>
    /// Appends a dead letter to its stream again, with the same event id. Only the group that could not handle it receives it.
    /// </summary>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    public async Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        return (string?)await _deployment.EvaluateAsync(
            s_requeue, [StreamKeys.DeadLettersOf(stream), stream], [StreamEntryId.Normalise(id)], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Requeues the dead letters that match a filter, oldest first.</summary>
    /// <remarks>
    /// To continue, call the method again with <see cref="DeadLetterBatch.Next"/>. After an exception, repeat the call with the same
    /// <paramref name="from"/>. An event that fails again in the meantime is not requeued twice.
    /// </remarks>
    /// <param name="stream">The key of the stream that the events came from.</param>
    /// <param name="filter">The filter.</param>
    /// <param name="limit">The maximum number of dead letters, from 1 to <see cref="MaxPage"/>.</param>
    /// <param name="from"><see cref="DeadLetterBatch.Next"/> of the previous call; null for the first call.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Dead letters that were requeued before a cancellation stay requeued.
    /// </param>
    /// <exception cref="ArgumentException"><paramref name="from"/> is not a <see cref="DeadLetterBatch.Next"/> value.</exception>
    public Task<DeadLetterBatch> RequeueAsync(
        string stream, DeadLetterFilter filter, int limit = MaxPage, string? from = null, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(limit, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(limit, MaxPage);
        return ForEachAsync(stream, filter, limit, from,
            async letter => await RequeueAsync(stream, letter.Id, cancellationToken).ConfigureAwait(false) is not null, cancellationToken);
    }

    /// <summary>Counts the dead letters that match a filter. One call examines up to 100,000 dead letters.</summary>
    /// <param name="stream">The key of the stream that the events came from.</param>
    /// <param name="filter">The filter.</param>
    /// <param name="from"><see cref="DeadLetterBatch.Next"/> of the previous call; null for the first call.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException"><paramref name="from"/> is not a <see cref="DeadLetterBatch.Next"/> value.</exception>
    public Task<DeadLetterBatch> CountAsync(
        string stream, DeadLetterFilter filter, string? from = null, CancellationToken cancellationToken = default)
        => ForEachAsync(stream, filter, int.MaxValue, from, static _ => Task.FromResult(true), cancellationToken);

    /// <summary>Deletes a dead letter permanently.</summary>
    /// <returns>true if the dead letter existed; otherwise, false.</returns>
    public async Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        var key = StreamKeys.DeadLettersOf(stream);
        RedisValue[] ids = [StreamEntryId.Normalise(id)];
        return await _deployment.RunAsync(key, database => database.StreamDeleteAsync(key, ids), repeatable: false, cancellationToken)
            .ConfigureAwait(false) == 1;
    }

    /// <summary>Deletes old dead letters of a stream permanently.</summary>
    /// <param name="stream">The key of the stream that the events came from.</param>
    /// <param name="keepFor">How long dead letters are kept. The time starts when an event becomes a dead letter.</param>
    /// <param name="mayGo">
    /// A function that returns whether an old dead letter can be deleted; null to delete all. Use it to keep dead letters that still need a
    /// decision.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Dead letters that were deleted before a cancellation are not restored.
    /// </param>
    /// <returns>The number of deleted dead letters.</returns>
    public async Task<int> RemoveOlderAsync(string stream, TimeSpan keepFor,
        Func<DeadLetter, CancellationToken, ValueTask<bool>>? mayGo = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentOutOfRangeException.ThrowIfLessThan(keepFor, TimeSpan.Zero);
        var removed = 0;
        var until = await IdBeforeAsync(stream, keepFor, cancellationToken).ConfigureAwait(false);
        await foreach (var letter in ReadAsync(stream, "0-0", until, MaxPage, cancellationToken).ConfigureAwait(false))
        {
            if ((mayGo is null || await mayGo(letter, cancellationToken).ConfigureAwait(false))
                && await DeleteAsync(stream, letter.Id, cancellationToken).ConfigureAwait(false))
            {
                removed++;
            }
        }
        return removed;
    }

    /// <summary>
    /// Calls <paramref name="doAsync"/> for each matching dead letter, until it has returned true <paramref name="limit"/> times.
    /// </summary>
    private async Task<DeadLetterBatch> ForEachAsync(string stream, DeadLetterFilter filter, int limit, string? from,
        Func<DeadLetter, Task<bool>> doAsync, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentNullException.ThrowIfNull(filter);
        // A position consists of two ids: the last dead letter of the previous call, and the newest one at the time of the first call.
        // Newer dead letters are skipped, because this operation may have requeued their events.
        if ((from?.Split('/') ?? await BoundsAsync(stream, filter, cancellationToken).ConfigureAwait(false)) is not [var after, var until]
            || !StreamEntryId.IsValid(after) || !StreamEntryId.IsValid(until))
        {
            throw new ArgumentException($"'{from}' is not a position that a previous call returned.", nameof(from));
        }
        var (count, scanned) = (0, 0);
        await foreach (var letter in ReadAsync(stream, after, until, MaxPage, cancellationToken).ConfigureAwait(false))
        {
            count += filter.Matches(letter) && await doAsync(letter).ConfigureAwait(false) ? 1 : 0;
            if (count == limit || ++scanned == MaxScanned)
            {
                return new DeadLetterBatch(count, $"{letter.Id}/{until}");
            }
        }
        return new DeadLetterBatch(count, null);
    }

    private async Task<string[]> BoundsAsync(string stream, DeadLetterFilter filter, CancellationToken cancellationToken)
        =>
        [
            filter.YoungerThan is { } youngest ? await IdBeforeAsync(stream, youngest, cancellationToken).ConfigureAwait(false) : "0-0",
            filter.OlderThan is { } oldest ? await IdBeforeAsync(stream, oldest, cancellationToken).ConfigureAwait(false)
                : await RangeAsync(stream, "-", "+", 1, Order.Descending, cancellationToken)
                    .ConfigureAwait(false) is [var last] ? (string)last.Id! : "0-0",
        ];

    /// <summary>Returns the lowest id that an entry of this age can have. Redis generates the ids, so the server's clock applies.</summary>
    private async Task<string> IdBeforeAsync(string stream, TimeSpan age, CancellationToken cancellationToken)
    {
        var time = (long[])(await _deployment.RunAsync(StreamKeys.DeadLettersOf(stream),
            database => database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                .ConfigureAwait(false))!;
        var now = (time[0] * 1000) + (time[1] / 1000);
        return string.Create(CultureInfo.InvariantCulture, $"{Math.Max(0, now - (long)age.TotalMilliseconds)}-0");
    }

    /// <summary>Reads the dead letters in pages, from the one after <paramref name="after"/> up to <paramref name="until"/>.</summary>
    private async IAsyncEnumerable<DeadLetter> ReadAsync(
        string stream, string after, string until, int pageSize, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var readSize = new ReadSize();
        StreamEntry[] page;
        int count;
        do
        {
            count = readSize.CountToRead(pageSize);
            page = await RangeAsync(stream, $"({after}", until, count, Order.Ascending, cancellationToken).ConfigureAwait(false);
            readSize.Learn(page);
            foreach (var entry in page)
            {
                after = (string)entry.Id!;
                if (Read(stream, entry) is { } letter)
                {
                    yield return letter;
                }
            }
        }
        while (page.Length == count);
    }

    private Task<StreamEntry[]> RangeAsync(string stream, string from, string to, int count, Order order,
        CancellationToken cancellationToken)
    {
        var key = StreamKeys.DeadLettersOf(stream);
        return _deployment.RunAsync(
            key, database => database.StreamRangeAsync(key, from, to, count, order, CommandFlags.DemandMaster), repeatable: true,
            cancellationToken);
    }

    /// <summary>Returns null for an entry that the library did not write.</summary>
    internal static DeadLetter? Read(string stream, StreamEntry entry)
    {
        // The five fields that dead-letter.lua adds come first; the original fields may have the same names.
        var values = entry.Values;
        return values.Length < 5 || values[0].Name != "dead_group" || !values[3].Value.TryParse(out long deliveries)
            || !values[4].Value.TryParse(out long at) || at < 0 || at > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            ? null
            : new DeadLetter((string)entry.Id!, stream, (string)values[0].Value!, (string)values[1].Value!, (string)values[2].Value!,
                deliveries, DateTimeOffset.FromUnixTimeMilliseconds(at),
                StreamFields.UnpackAny(values[5..]).GroupBy(f => (string)f.Name!).ToDictionary(f => f.Key, f => (string)f.First().Value!));
    }
}

/// <summary>An event that a consumer group could not handle, as stored in <c>KEY:dead</c>.</summary>
/// <param name="Id">The id of the dead letter.</param>
/// <param name="Stream">The key of the stream that the event came from.</param>
/// <param name="Group">The group that could not handle the event. Other groups may have handled it.</param>
/// <param name="EntryId">The id that the entry had in its stream.</param>
/// <param name="Reason">The reason why the event could not be handled.</param>
/// <param name="Deliveries">The number of times the entry was delivered to the group.</param>
/// <param name="At">The time when the event became a dead letter, by the server's clock.</param>
/// <param name="Fields">The fields of the original entry.</param>
public sealed record DeadLetter(
    string Id, string Stream, string Group, string EntryId, string Reason, long Deliveries, DateTimeOffset At,
    IReadOnlyDictionary<string, string> Fields);

/// <summary>A page of the dead letters of a stream.</summary>
/// <param name="Items">The dead letters, oldest first.</param>
/// <param name="Next">The id after which the next page starts; null on the last page.</param>
public sealed record DeadLetterPage(IReadOnlyList<DeadLetter> Items, string? Next);

/// <summary>
/// Selects the dead letters that meet all specified conditions. Without conditions, it selects all dead letters. Immutable.
/// </summary>
public sealed record DeadLetterFilter
{
    /// <summary>Gets the groups that could not handle the event. Default: empty, for any group.</summary>
    public IReadOnlyCollection<string> Groups { get; init; } = [];

    /// <summary>Gets a text that the reason must contain, ignoring case. Null, the default, means any reason.</summary>
    public string? Reason { get; init; }

    /// <summary>Gets the name of the event, as in <see cref="StreamTopic{T}.EventType"/>. Null, the default, means any event.</summary>
    public string? EventType { get; init; }

    /// <summary>
    /// Gets the minimum time since the event became a dead letter, by the server's clock. Null, the default, means no minimum.
    /// </summary>
    public TimeSpan? OlderThan { get; init; }

    /// <summary>
    /// Gets the maximum time since the event became a dead letter, by the server's clock. Null, the default, means no maximum.
    /// </summary>
    public TimeSpan? YoungerThan { get; init; }

    /// <summary>Returns whether a dead letter meets all conditions except those for its age.</summary>
    internal bool Matches(DeadLetter letter)
        => (Groups.Count == 0 || Groups.Contains(letter.Group))
            && (Reason is null || letter.Reason.Contains(Reason, StringComparison.OrdinalIgnoreCase))
            && (EventType is null || letter.Fields.GetValueOrDefault(StreamFields.EventType) == EventType);
}

/// <summary>The result of a call that counts or requeues dead letters.</summary>
/// <param name="Count">The number of dead letters that this call has counted or requeued.</param>
/// <param name="Next">The position to pass to the next call; null if there are no more dead letters.</param>
public sealed record DeadLetterBatch(int Count, string? Next);
