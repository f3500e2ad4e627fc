using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IDeadLetters"/>
internal sealed class MemoryDeadLetters(MemoryState state, EventTypes events) : IDeadLetters
{
    public Task<Page<DeadLetter>> ListAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return state.CallAsync(() => Scan(stream, filter, cursor, count), cancellationToken);
    }

    public Task<DeadLetterBatch> CountAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
    {
        return state.CallAsync(Count, cancellationToken);

        DeadLetterBatch Count()
        {
            var page = Scan(stream, filter, cursor, int.MaxValue);
            return new DeadLetterBatch(page.Items.Count, null);
        }
    }

    public Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return state.CallAsync(RequeuePage, cancellationToken);

        DeadLetterBatch RequeuePage()
        {
            var page = Scan(stream, filter, cursor, count);
            foreach (var letter in page.Items)
            {
                Requeue(stream, letter.Id);
            }

            return new DeadLetterBatch(page.Items.Count, page.Next);
        }
    }

    public Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => StreamOf(stream).FindDeadLetter(id)?.Letter, cancellationToken);
    }

    public Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => Requeue(stream, id), cancellationToken);
    }

    public Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => Delete(stream, id), cancellationToken);
    }

    private static bool IsBefore(string left, string right)
    {
        return StreamEntryId.Parse(left).CompareTo(StreamEntryId.Parse(right)) < 0;
    }

    private StoredStream StreamOf(string stream) => state.StreamOf(stream, events);

    private bool Delete(string stream, string id)
    {
        var stored = StreamOf(stream);
        return stored.FindDeadLetter(id) is { } dead && stored.DeadLetters.Remove(dead);
    }

    private string? Requeue(string stream, string id)
    {
        var stored = StreamOf(stream);
        if (stored.FindDeadLetter(id) is not { } dead)
        {
            return null;
        }

        stored.DeadLetters.Remove(dead);
        return stored.Append(dead.Entry.Key, dead.Entry.Fields, dead.Letter.Group);
    }

    private Page<DeadLetter> Scan(string stream, DeadLetterFilter? filter, string? cursor, int count)
    {
        var (after, until) = RangeOf(stream, cursor);
        var found = StreamOf(stream).DeadLetters
            .Select(dead => dead.Letter)
            .Where(letter => IsBefore(after, letter.Id) && IsBefore(letter.Id, until))
            .Where(letter => filter is null || Matches(letter, filter))
            .Take(count)
            .ToList();

        var next = found.Count == count ? $"{found[^1].Id}/{until}" : null;
        return new Page<DeadLetter>(found, next);
    }

    /// <summary>Returns the ids between which a scan continues.</summary>
    /// <remarks>
    /// A cursor includes the end of the scan, because requeued events may become new dead letters in the meantime.
    /// </remarks>
    private (string After, string Until) RangeOf(string stream, string? cursor)
    {
        if (cursor is null)
        {
            return ("0-0", StreamOf(stream).NextDeadLetterId());
        }

        var ids = cursor.Split('/');
        if (ids.Length != 2 || !StreamEntryId.IsValid(ids[0]) || !StreamEntryId.IsValid(ids[1]))
        {
            throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
        }

        return (ids[0], ids[1]);
    }

    private bool Matches(DeadLetter letter, DeadLetterFilter filter)
    {
        var isTooYoung = state.Now - letter.At < filter.OlderThan;
        return !isTooYoung && filter.Matches(letter);
    }
}
