using System.Globalization;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the stream <c>KEY:dead</c> of each partition.</summary>
internal sealed class RedisDeadLetters(RedisDeployment deployment, EventTypes events, IRedisCommands commands) : IDeadLetters
{
    private const int MaxScanned = 100_000;

    // The fields that dead-letter.lua adds. They come first, because the event's fields may have the same names.
    private const int OwnFields = 7;

    private static readonly RedisScript s_requeue = RedisScript.Load<RedisDeadLetters>("requeue");
    private static readonly RedisScript s_delete
        = RedisScript.FromText("delete-dead-letter", "return redis.call('XDEL', KEYS[1], ARGV[1])").EvenIfFull;

    public async Task<Page<DeadLetter>> ListAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        List<DeadLetter> items = [];
        var batch = await ScanAsync(stream, filter, cursor, count, AddAsync, cancellationToken).ConfigureAwait(false);
        return new(items, batch.Next);

        Task<bool> AddAsync(DeadLetter letter)
        {
            items.Add(letter);
            return Task.FromResult(true);
        }
    }

    public Task<DeadLetterBatch> CountAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
    {
        return ScanAsync(stream, filter, cursor, int.MaxValue, static _ => Task.FromResult(true), cancellationToken);
    }

    public Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return ScanAsync(stream, filter, cursor, count, TryRequeueAsync, cancellationToken);

        async Task<bool> TryRequeueAsync(DeadLetter letter)
        {
            return await RequeueAsync(stream, letter.Id, cancellationToken).ConfigureAwait(false) is not null;
        }
    }

    public Task<DeadLetterBatch> DeleteAllAsync(
        string stream,
        DeadLetterFilter filter,
        string? cursor,
        int count,
        CancellationToken cancellationToken)
    {
        return ScanAsync(
            stream,
            filter,
            cursor,
            count,
            letter => DeleteAsync(stream, letter.Id, cancellationToken),
            cancellationToken);
    }

    public async Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        var found = await LoadAsync(stream, id, cancellationToken).ConfigureAwait(false);
        return found is null ? null : Read(found.Part, found.Entry);
    }

    public async Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return null;
        }

        return await RequeueAsync(location.Part, [location.EntryId], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Requeues a dead letter with changed fields. A null value removes its field.</summary>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    public async Task<string?> RequeueAsync(
        string stream,
        string id,
        IReadOnlyDictionary<string, string?> changes,
        CancellationToken cancellationToken)
    {
        if (await LoadAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } found)
        {
            return null;
        }

        List<RedisValue> arguments = [found.Entry.Id];
        var fields = StreamFields.UnpackAny([.. found.Entry.Fields.Skip(OwnFields)]);
        foreach (var field in fields.Where(field => !changes.ContainsKey(field.Name!)))
        {
            arguments.AddRange(field.Name, field.Value);
        }

        foreach (var change in changes.Where(change => change.Value is not null))
        {
            arguments.AddRange(change.Key, change.Value);
        }

        return await RequeueAsync(found.Part, [.. arguments], cancellationToken).ConfigureAwait(false);
    }

    public async Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return false;
        }

        // This waits for the replicas even if the dead letter is gone, because they may still lack an earlier deletion.
        return (bool)await commands.EvaluateAsync(s_delete, [KeyOf(location.Part)], [location.EntryId], options: null, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Returns the entry id of the newest dead letter in each partition, for <see cref="DeadLetterFilter.Until"/>.</summary>
    public async Task<string[]> NewestAsync(string stream, CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(parts.Select(part => NewestAsync(part, cancellationToken))).ConfigureAwait(false);
    }

    /// <summary>Returns null for an entry that the library did not write.</summary>
    public static DeadLetter? Read(StreamPart part, StreamEntryReply entry)
    {
        var fields = entry.Fields;
        if (fields.Length < OwnFields || fields[0].Name != "dead_group")
        {
            return null;
        }

        if (!fields[3].Value.TryParse(out long deliveries) || !fields[4].Value.TryParse(out long at))
        {
            return null;
        }

        if (at < 0 || at > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            return null;
        }

        return new DeadLetter(
            IdOf(part, entry.Id),
            part.Stream,
            Group: fields[0].Value!,
            EntryId: fields[1].Value!,
            Reason: fields[2].Value!,
            deliveries,
            DateTimeOffset.FromUnixTimeMilliseconds(at),
            StreamFields.ToText(fields[OwnFields..]))
        {
            TraceId = NullIfEmpty(fields[5].Value),
            StackTrace = NullIfEmpty(fields[6].Value),
        };

        static string? NullIfEmpty(RedisValue value) => value.IsNullOrEmpty ? null : value.ToString();
    }

    public static string IdOf(StreamPart part, string entryId)
    {
        return part.Number is { } number ? string.Create(CultureInfo.InvariantCulture, $"{entryId}@{number}") : entryId;
    }

    private static RedisKey KeyOf(StreamPart part) => StreamKeys.DeadLettersOf(part.Key);

    private async Task<string?> RequeueAsync(
        StreamPart part,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        RedisValue[] withChannel = [.. arguments, part.ChannelIn(deployment)];
        return (string?)await deployment.EvaluateAsync(s_requeue, [KeyOf(part), part.Key], withChannel, cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task<StoredLetter?> LoadAsync(string stream, string id, CancellationToken cancellationToken)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return null;
        }

        var entries = await RangeAsync(location.Part, location.EntryId, location.EntryId, cancellationToken)
            .ConfigureAwait(false);
        return entries is [var entry] ? new StoredLetter(location.Part, entry) : null;
    }

    /// <summary>Returns the partition and the entry id that an id from <see cref="IdOf"/> consists of; null if it is invalid.</summary>
    public async Task<(StreamPart Part, string EntryId)?> LocateAsync(
        string stream,
        string id,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(id);
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        var entryId = id.Split('@')[0];
        var found = parts.FirstOrDefault(part => IdOf(part, entryId) == id);
        if (found is null || !StreamEntryId.IsValid(entryId))
        {
            return null;
        }

        return (found, StreamEntryId.Normalise(entryId));
    }

    /// <summary>Calls a function for each matching dead letter, until it has returned true <paramref name="limit"/> times.</summary>
    /// <remarks>
    /// A cursor consists of the last dead letter so far, and the newest one that its partition had when the scan reached it. Newer ones are
    /// skipped, because this scan may have requeued their events.
    /// </remarks>
    private async Task<DeadLetterBatch> ScanAsync(
        string stream,
        DeadLetterFilter? filter,
        string? cursor,
        int limit,
        Func<DeadLetter, Task<bool>> visitAsync,
        CancellationToken cancellationToken)
    {
        filter ??= new();
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        if (filter.Until is { } limits && (limits.Length != parts.Count || !limits.All(StreamEntryId.IsValid)))
        {
            throw new ArgumentException("The 'until' must have an entry id for each partition.", nameof(filter));
        }

        var resumed = cursor is null ? null : await ParseAsync(stream, cursor, cancellationToken).ConfigureAwait(false);
        var count = 0;
        var scanned = 0;
        foreach (var part in parts.Skip(resumed?.Part.Number ?? 0))
        {
            var range = part == resumed?.Part
                ? resumed
                : await RangeOfAsync(part, filter, cancellationToken).ConfigureAwait(false);
            var letters = ReadAsync(part, range.After, range.Until, cancellationToken);
            await foreach (var letter in letters.ConfigureAwait(false))
            {
                if (filter.Matches(letter) && await visitAsync(letter).ConfigureAwait(false))
                {
                    count++;
                }

                scanned++;
                if (count == limit || scanned == MaxScanned)
                {
                    return new DeadLetterBatch(count, $"{letter.Id}/{range.Until}");
                }
            }
        }

        return new DeadLetterBatch(count, null);
    }

    private async Task<ScanRange> ParseAsync(string stream, string cursor, CancellationToken cancellationToken)
    {
        if (cursor.Split('/') is [var last, var newest]
            && StreamEntryId.IsValid(newest)
            && await LocateAsync(stream, last, cancellationToken).ConfigureAwait(false) is { } location)
        {
            return new ScanRange(location.Part, location.EntryId, newest);
        }

        throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
    }

    private async Task<ScanRange> RangeOfAsync(
        StreamPart part,
        DeadLetterFilter filter,
        CancellationToken cancellationToken)
    {
        var until = filter.Until?[part.Number ?? 0];
        if (filter.OlderThan is { } oldest)
        {
            until = await IdBeforeAsync(part, oldest, cancellationToken).ConfigureAwait(false);
        }

        until ??= await NewestAsync(part, cancellationToken).ConfigureAwait(false);
        return new ScanRange(part, "0-0", until);
    }

    private async Task<string> NewestAsync(StreamPart part, CancellationToken cancellationToken)
    {
        var entries = await EventBrowser.RangeAsync(
            deployment, KeyOf(part), "+", "-", 1, isWhole: false, cancellationToken).ConfigureAwait(false);
        return entries is [var newest] ? newest.Id : "0-0";
    }

    /// <summary>Returns the lowest id that an entry of this age can have. Redis generates the ids, so the server's clock applies.</summary>
    private async Task<string> IdBeforeAsync(StreamPart part, TimeSpan age, CancellationToken cancellationToken)
    {
        var reply = await deployment.RunAsync(
            KeyOf(part),
            database => database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        var time = (long[])reply!;
        var now = (time[0] * 1000) + (time[1] / 1000);
        return string.Create(CultureInfo.InvariantCulture, $"{Math.Max(0, now - (long)age.TotalMilliseconds)}-0");
    }

    /// <summary>Reads the dead letters in pages, from the one after <paramref name="after"/> up to <paramref name="until"/>.</summary>
    private async IAsyncEnumerable<DeadLetter> ReadAsync(
        StreamPart part,
        string after,
        string until,
        [EnumeratorCancellation] CancellationToken cancellationToken)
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

    private Task<StreamEntryReply[]> RangeAsync(
        StreamPart part,
        string from,
        string to,
        CancellationToken cancellationToken)
    {
        return EventBrowser.RangeAsync(
            deployment, KeyOf(part), from, to, EventBrowser.MaxEntries, isWhole: true, cancellationToken);
    }

    private sealed record StoredLetter(StreamPart Part, StreamEntryReply Entry);

    private sealed record ScanRange(StreamPart Part, string After, string Until);
}
