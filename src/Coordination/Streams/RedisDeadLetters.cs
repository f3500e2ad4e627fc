using System.Globalization;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Streams.Consuming;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the stream <c>KEY:dead</c> of each partition.</summary>
internal sealed class RedisDeadLetters(RedisDeployment deployment, EventTypes events, IMarkStore marks) : IDeadLetters
{
    private const int MaxScanned = 100_000;

    private static readonly RedisScript s_requeue = RedisScript.Load<RedisDeadLetters>("requeue");

    public async Task<Page<DeadLetter>> ListAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        List<DeadLetter> items = [];
        var batch = await ScanAsync(stream, filter, cursor, count, letter =>
        {
            items.Add(letter);
            return Task.FromResult(true);
        }, cancellationToken).ConfigureAwait(false);
        return new(items, batch.Next);
    }

    public Task<DeadLetterBatch> CountAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, CancellationToken cancellationToken = default)
        => ScanAsync(stream, filter, cursor, int.MaxValue, static _ => Task.FromResult(true), cancellationToken);

    public Task<DeadLetterBatch> RequeueAllAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return ScanAsync(stream, filter, cursor, count,
            async letter => await RequeueAsync(stream, letter.Id, cancellationToken).ConfigureAwait(false) is not null, cancellationToken);
    }

    public Task<DeadLetterBatch> DeleteAllAsync(
        string stream, DeadLetterFilter filter, string? cursor, int count, CancellationToken cancellationToken)
        => ScanAsync(stream, filter, cursor, count, letter => DeleteAsync(stream, letter.Id, cancellationToken), cancellationToken);

    public async Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default)
        => await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is var (part, entryId)
            && await RangeAsync(part, entryId, entryId, cancellationToken).ConfigureAwait(false) is [var entry]
            ? Read(part, entry) : null;

    public async Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default)
        => await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is var (part, entryId)
            ? (string?)await deployment.EvaluateAsync(s_requeue, [KeyOf(part), part.Key], [entryId], cancellationToken)
                .ConfigureAwait(false)
            : null;

    /// <summary>Requeues a dead letter with changed fields. A null value removes its field.</summary>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    public async Task<string?> RequeueAsync(
        string stream, string id, IReadOnlyDictionary<string, string?> changes, CancellationToken cancellationToken)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not var (part, entryId)
            || await RangeAsync(part, entryId, entryId, cancellationToken).ConfigureAwait(false) is not [var entry])
        {
            return null;
        }
        var fields = StreamFields.UnpackAny([.. entry.Fields.Skip(7)]).Where(field => !changes.ContainsKey(field.Name!))
            .Concat(changes.Where(change => change.Value is not null).Select(change => new NameValueEntry(change.Key, change.Value)));
        return (string?)await deployment.EvaluateAsync(
            s_requeue, [KeyOf(part), part.Key], [entryId, .. fields.SelectMany(field => new[] { field.Name, field.Value })],
            cancellationToken).ConfigureAwait(false);
    }

    public async Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not var (part, entryId))
        {
            return false;
        }
        var letterMarks = await MarksOfAsync(stream, id, cancellationToken).ConfigureAwait(false);
        var deleted = await deployment.RunAsync(
            KeyOf(part), database => database.StreamDeleteAsync(KeyOf(part), [entryId]), repeatable: false, cancellationToken)
            .ConfigureAwait(false);
        // If another caller has requeued the letter in the meantime, its event still needs the marks.
        if (deleted == 1 && letterMarks is not null)
        {
            await letterMarks.ReleaseAsync(Marks.DefaultWindow, CancellationToken.None).ConfigureAwait(false);
        }
        return deleted == 1;
    }

    /// <summary>Returns true if the handler may have made a named write for a dead letter's event.</summary>
    public async Task<bool> HasNamedWriteAsync(string stream, string id, CancellationToken cancellationToken)
        => await MarksOfAsync(stream, id, cancellationToken).ConfigureAwait(false) is { } found
            && (await found.PeekAsync(cancellationToken).ConfigureAwait(false)).Phase >= MarkPhase.HasNamedWrite;

    /// <summary>Returns the entry id of the newest dead letter in each partition, for <see cref="DeadLetterFilter.Until"/>.</summary>
    public async Task<string[]> NewestAsync(string stream, CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(parts.Select(part => NewestAsync(part, cancellationToken))).ConfigureAwait(false);
    }

    /// <summary>Returns null for an entry that the library did not write.</summary>
    public static DeadLetter? Read(StreamPart part, StreamEntryReply entry)
    {
        // The seven fields that dead-letter.lua adds come first; the original fields may have the same names.
        var values = entry.Fields;
        return values.Length < 7 || values[0].Name != "dead_group" || !values[3].Value.TryParse(out long deliveries)
            || !values[4].Value.TryParse(out long at) || at < 0 || at > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            ? null
            : new DeadLetter(IdOf(part, entry.Id), part.Stream, values[0].Value!, values[1].Value!, values[2].Value!, deliveries,
                DateTimeOffset.FromUnixTimeMilliseconds(at), StreamFields.ToText(values[7..]))
            {
                TraceId = values[5].Value.IsNullOrEmpty ? null : values[5].Value.ToString(),
                StackTrace = values[6].Value.IsNullOrEmpty ? null : values[6].Value.ToString(),
            };
    }

    public static string IdOf(StreamPart part, string entryId)
        => part.Number is { } number ? string.Create(CultureInfo.InvariantCulture, $"{entryId}@{number}") : entryId;

    private static RedisKey KeyOf(StreamPart part) => StreamKeys.DeadLettersOf(part.Key);

    private async Task<Marks?> MarksOfAsync(string stream, string id, CancellationToken cancellationToken)
    {
        if (await FindAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } letter)
        {
            return null;
        }
        var (part, _) = (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false))!.Value;
        var epoch = await RedisConsumerGroups.EpochAsync(deployment, part, letter.Group, cancellationToken).ConfigureAwait(false);
        var eventId = letter.Fields.GetValueOrDefault(StreamFields.EventId, $"{part.Key}:{letter.EntryId}");
        var eventName = letter.Fields.GetValueOrDefault(StreamFields.EventType);
        return new Marks(marks, StreamKeys.MarksOf(stream, part.Key, letter.Group, epoch, eventName, eventId));
    }

    /// <summary>Returns the partition and the entry id that an id from <see cref="IdOf"/> consists of; null if it is invalid.</summary>
    public async Task<(StreamPart Part, string EntryId)?> LocateAsync(string stream, string id, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(id);
        var (parts, entryId) = (await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false), id.Split('@')[0]);
        return StreamEntryId.IsValid(entryId) && parts.FirstOrDefault(part => IdOf(part, entryId) == id) is { } found
            ? (found, StreamEntryId.Normalise(entryId)) : null;
    }

    /// <summary>Calls a function for each matching dead letter, until it has returned true <paramref name="limit"/> times.</summary>
    /// <remarks>
    /// A cursor consists of the last dead letter so far, and the newest one that its partition had when the scan reached it. Newer ones are
    /// skipped, because this scan may have requeued their events.
    /// </remarks>
    private async Task<DeadLetterBatch> ScanAsync(string stream, DeadLetterFilter? filter, string? cursor, int limit,
        Func<DeadLetter, Task<bool>> visitAsync, CancellationToken cancellationToken)
    {
        filter ??= new();
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        if (filter.Until is { } limits && (limits.Length != parts.Count || !limits.All(StreamEntryId.IsValid)))
        {
            throw new ArgumentException("The 'until' must have an entry id for each partition.", nameof(filter));
        }
        (StreamPart Part, string After, string Until)? resumed = cursor is null ? null
            : cursor.Split('/') is [var last, var newest] && StreamEntryId.IsValid(newest)
                && await LocateAsync(stream, last, cancellationToken).ConfigureAwait(false) is var (lastPart, lastId)
            ? (lastPart, lastId, newest)
            : throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
        var (count, scanned) = (0, 0);
        foreach (var part in parts.Skip(resumed?.Part.Number ?? 0))
        {
            var (after, until) = part == resumed?.Part ? (resumed.Value.After, resumed.Value.Until)
                : await BoundsAsync(part, filter, cancellationToken).ConfigureAwait(false);
            await foreach (var letter in ReadAsync(part, after, until, cancellationToken).ConfigureAwait(false))
            {
                count += filter.Matches(letter) && await visitAsync(letter).ConfigureAwait(false) ? 1 : 0;
                if (count == limit || ++scanned == MaxScanned)
                {
                    return new DeadLetterBatch(count, $"{letter.Id}/{until}");
                }
            }
        }
        return new DeadLetterBatch(count, null);
    }

    private async Task<(string After, string Until)> BoundsAsync(
        StreamPart part, DeadLetterFilter filter, CancellationToken cancellationToken)
    {
        var after = filter.YoungerThan is { } youngest
            ? await IdBeforeAsync(part, youngest, cancellationToken).ConfigureAwait(false) : "0-0";
        if (filter.OlderThan is { } oldest)
        {
            return (after, await IdBeforeAsync(part, oldest, cancellationToken).ConfigureAwait(false));
        }
        return (after, filter.Until?[part.Number ?? 0] ?? await NewestAsync(part, cancellationToken).ConfigureAwait(false));
    }

    private async Task<string> NewestAsync(StreamPart part, CancellationToken cancellationToken)
        => await EventBrowser.RangeAsync(deployment, KeyOf(part), "+", "-", 1, isWhole: false, cancellationToken).ConfigureAwait(false)
            is [var newest] ? newest.Id : "0-0";

    /// <summary>Returns the lowest id that an entry of this age can have. Redis generates the ids, so the server's clock applies.</summary>
    private async Task<string> IdBeforeAsync(StreamPart part, TimeSpan age, CancellationToken cancellationToken)
    {
        var time = (long[])(await deployment.RunAsync(
            KeyOf(part), database => database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster), repeatable: true, cancellationToken)
            .ConfigureAwait(false))!;
        var now = (time[0] * 1000) + (time[1] / 1000);
        return string.Create(CultureInfo.InvariantCulture, $"{Math.Max(0, now - (long)age.TotalMilliseconds)}-0");
    }

    /// <summary>Reads the dead letters in pages, from the one after <paramref name="after"/> up to <paramref name="until"/>.</summary>
    private async IAsyncEnumerable<DeadLetter> ReadAsync(
        StreamPart part, string after, string until, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        while (await RangeAsync(part, $"({after}", until, cancellationToken).ConfigureAwait(false) is [_, ..] page)
        {
            foreach (var entry in page)
            {
                after = entry.Id;
                if (Read(part, entry) is { } letter)
                {
                    yield return letter;
                }
            }
        }
    }

    private Task<StreamEntryReply[]> RangeAsync(StreamPart part, string from, string to, CancellationToken cancellationToken)
        => EventBrowser.RangeAsync(deployment, KeyOf(part), from, to, EventBrowser.MaxEntries, isWhole: true, cancellationToken);
}
