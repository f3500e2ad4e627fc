using System.Globalization;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Filters and pages through dead letters. A subclass stores them, in Redis or in memory.</summary>
internal abstract class DeadLetterStore : IDeadLetters
{
    private const int MaxScanned = 100_000;
    private const int MaxPageLength = 16_000_000;

    public async Task<Page<DeadLetter>> ListAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        List<DeadLetter> items = [];
        var length = 0L;
        var batch = await ScanAsync(stream, filter, cursor, IsFull, AddAsync, cancellationToken).ConfigureAwait(false);
        return new(items, batch.Next);

        bool IsFull(int listed) => listed == count || length >= MaxPageLength;

        Task<bool> AddAsync(DeadLetter letter)
        {
            items.Add(letter);
            length += LengthOf(letter);
            return Task.FromResult(true);
        }
    }

    public Task<DeadLetterBatch> CountAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
    {
        return ScanAsync(stream, filter, cursor, isFull: static _ => false, static _ => Task.FromResult(true), cancellationToken);
    }

    /// <summary>Counts the dead letters of all groups in one scan. The counts are incomplete if the stream has too many.</summary>
    public async Task<(Dictionary<string, int> Counts, bool HasMore)> CountByGroupAsync(string stream, CancellationToken cancellationToken)
    {
        Dictionary<string, int> counts = [];
        var batch = await ScanAsync(stream, filter: null, cursor: null, isFull: static _ => false, AddAsync, cancellationToken)
            .ConfigureAwait(false);
        return (counts, batch.Next is not null);

        Task<bool> AddAsync(DeadLetter letter)
        {
            counts[letter.Group] = counts.GetValueOrDefault(letter.Group) + 1;
            return Task.FromResult(true);
        }
    }

    public Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        return RequeueAllAsync(stream, filter, evenIfCompensated: false, cursor, count, cancellationToken);
    }

    public async Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter,
        bool evenIfCompensated,
        string? cursor = null,
        int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        var skipped = 0;
        var batch = await ScanAsync(stream, filter, cursor, requeued => requeued == count, TryRequeueAsync, cancellationToken)
            .ConfigureAwait(false);
        return batch with { Skipped = skipped };

        async Task<bool> TryRequeueAsync(DeadLetter letter)
        {
            if (letter.IsCompensated && !evenIfCompensated)
            {
                skipped++;
                return false;
            }

            return await MoveToStreamAsync(stream, letter.Id, cancellationToken).ConfigureAwait(false) is not null;
        }
    }

    public Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken)
        => RequeueAsync(stream, id, evenIfCompensated: false, cancellationToken);

    public async Task<string?> RequeueAsync(string stream, string id, bool evenIfCompensated, CancellationToken cancellationToken)
    {
        if (!evenIfCompensated)
        {
            ThrowIfCompensated(await FindAsync(stream, id, cancellationToken).ConfigureAwait(false));
        }

        return await MoveToStreamAsync(stream, id, cancellationToken).ConfigureAwait(false);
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
            deleted => deleted == count,
            letter => DeleteAsync(stream, letter.Id, cancellationToken),
            cancellationToken);
    }

    public abstract Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken);

    public abstract Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken);

    public static string IdOf(StreamPart part, string entryId)
    {
        return part.Number is { } number ? string.Create(CultureInfo.InvariantCulture, $"{entryId}@{number}") : entryId;
    }

    /// <summary>Returns the partition and the entry id that an id from <see cref="IdOf"/> consists of; null if it is invalid.</summary>
    public async Task<(StreamPart Part, string EntryId)?> LocateAsync(
        string stream,
        string id,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(id);
        var parts = await PartsOfAsync(stream, cancellationToken).ConfigureAwait(false);
        var entryId = id.Split('@')[0];
        var found = parts.FirstOrDefault(part => IdOf(part, entryId) == id);
        if (found is null || !StreamEntryId.IsValid(entryId))
        {
            return null;
        }

        return (found, StreamEntryId.Normalise(entryId));
    }

    protected static void ThrowIfCompensated(DeadLetter? letter)
    {
        if (letter is { IsCompensated: true })
        {
            throw new InvalidOperationException(
                $"The give-up handler of the group '{letter.Group}' has run for the dead letter {letter.Id}, so the event may be "
                + "compensated. Delete the dead letter. To handle the event anyway, requeue it with evenIfCompensated.");
        }
    }

    /// <summary>Requeues a dead letter without a check. Returns the id of the new entry, or null if there is no such letter.</summary>
    protected abstract Task<string?> MoveToStreamAsync(string stream, string id, CancellationToken cancellationToken);

    protected abstract Task<IReadOnlyList<StreamPart>> PartsOfAsync(string stream, CancellationToken cancellationToken);

    /// <summary>Returns an entry id after which only future dead letters follow.</summary>
    protected abstract Task<string> NewestAsync(StreamPart part, CancellationToken cancellationToken);

    /// <summary>Returns the time in Unix milliseconds, by the clock that generates the entry ids.</summary>
    protected abstract Task<long> ReadClockAsync(StreamPart part, CancellationToken cancellationToken);

    /// <summary>Reads the dead letters from the one after <paramref name="after"/> up to <paramref name="until"/>.</summary>
    protected abstract IAsyncEnumerable<DeadLetter> ReadAsync(
        StreamPart part,
        string after,
        string until,
        CancellationToken cancellationToken);

    private static long LengthOf(DeadLetter letter)
    {
        var ofFields = letter.Fields.Sum(field => (long)field.Key.Length + field.Value.Length);
        return ofFields + letter.Reason.Length + (letter.StackTrace?.Length ?? 0);
    }

    /// <summary>Calls a function for each matching dead letter, and counts how often it returns true.</summary>
    /// <remarks>
    /// After each dead letter, <paramref name="isFull"/> gets that count, and can end the scan.
    /// A cursor consists of the last dead letter so far, and the newest one that its partition had when the scan reached it. Newer ones are
    /// skipped, because this scan may have requeued their events.
    /// </remarks>
    private async Task<DeadLetterBatch> ScanAsync(
        string stream,
        DeadLetterFilter? filter,
        string? cursor,
        Func<int, bool> isFull,
        Func<DeadLetter, Task<bool>> visitAsync,
        CancellationToken cancellationToken)
    {
        filter ??= new();
        var parts = await PartsOfAsync(stream, cancellationToken).ConfigureAwait(false);
        StreamEntryId.CheckLimits(filter.Until, parts.Count);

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
                if (isFull(count) || scanned == MaxScanned)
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
        var until = filter.Until?[part.Number ?? 0] ?? await NewestAsync(part, cancellationToken).ConfigureAwait(false);
        if (filter.OlderThan is { } age)
        {
            var now = await ReadClockAsync(part, cancellationToken).ConfigureAwait(false);
            var latest = Math.Max(0, now - (long)age.TotalMilliseconds);
            string[] limits = [until, $"{latest}-{ulong.MaxValue}"];
            until = limits.MinBy(StreamEntryId.Parse)!;
        }

        return new ScanRange(part, "0-0", until);
    }

    private sealed record ScanRange(StreamPart Part, string After, string Until);
}
