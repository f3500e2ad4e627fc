using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IDeadLetters"/>
internal sealed class MemoryDeadLetters(MemoryState state, EventTypes events, IMarkStore marks) : IDeadLetters
{
    public Task<Page<DeadLetter>> ListAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return state.CallAsync(() => Scan(stream, filter, cursor, count), cancellationToken);
    }

    public Task<DeadLetterBatch> CountAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, CancellationToken cancellationToken = default)
        => state.CallAsync(() => new DeadLetterBatch(Scan(stream, filter, cursor, int.MaxValue).Items.Count, null), cancellationToken);

    public Task<DeadLetterBatch> RequeueAllAsync(
        string stream, DeadLetterFilter? filter = null, string? cursor = null, int count = IDeadLetters.MaxPage,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, IDeadLetters.MaxPage);
        return state.CallAsync(() =>
        {
            var page = Scan(stream, filter, cursor, count);
            return new DeadLetterBatch(page.Items.Count(letter => Requeue(stream, letter.Id) is not null), page.Next);
        }, cancellationToken);
    }

    public Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default)
        => state.CallAsync<DeadLetter?>(
            () => StreamOf(stream).DeadLetters.Find(dead => dead.Letter.Id == id).Letter, cancellationToken);

    public Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default)
        => state.CallAsync(() => Requeue(stream, id), cancellationToken);

    public async Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default)
    {
        if (await state.CallAsync(() => Delete(stream, id), cancellationToken).ConfigureAwait(false) is not { } keys)
        {
            return false;
        }
        await new Marks(marks, keys).ReleaseAsync(Marks.DefaultWindow, CancellationToken.None).ConfigureAwait(false);
        return true;
    }

    private StoredStream StreamOf(string stream) => state.StreamOf(stream, events);

    /// <summary>Deletes a dead letter, and returns the keys of its marks; null if it does not exist.</summary>
    private MarkKeys? Delete(string stream, string id)
    {
        var stored = StreamOf(stream);
        var dead = stored.DeadLetters.Find(dead => dead.Letter.Id == id);
        if (!stored.DeadLetters.Remove(dead))
        {
            return null;
        }
        var group = dead.Letter.Group;
        var epoch = stored.Epochs.GetValueOrDefault(group);
        return StreamKeys.MarksOf(stream, dead.Entry.Key, group, epoch, dead.Entry.EventName, dead.Letter.Fields[StreamFields.EventId]);
    }

    private string? Requeue(string stream, string id)
    {
        var stored = StreamOf(stream);
        var dead = stored.DeadLetters.Find(dead => dead.Letter.Id == id);
        return stored.DeadLetters.Remove(dead) ? stored.Append(dead.Entry.Key, dead.Entry.Fields, dead.Letter.Group) : null;
    }

    /// <summary>A cursor names the last dead letter so far and the end of the scan. The scan may have requeued newer ones.</summary>
    private Page<DeadLetter> Scan(string stream, DeadLetterFilter? filter, string? cursor, int count)
    {
        filter ??= new();
        var (after, until) = cursor is null ? ("0-0", StreamOf(stream).NextDeadLetterId())
            : cursor.Split('/') is [var last, var end] && StreamEntryId.IsValid(last) && StreamEntryId.IsValid(end) ? (last, end)
            : throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
        var found = StreamOf(stream).DeadLetters.Select(dead => dead.Letter)
            .Where(letter => IsBefore(after, letter.Id) && IsBefore(letter.Id, until) && filter.Matches(letter)
                && !(state.Now - letter.At < filter.OlderThan) && !(state.Now - letter.At > filter.YoungerThan))
            .Take(count).ToList();
        return new(found, found.Count == count ? $"{found[^1].Id}/{until}" : null);

        static bool IsBefore(string left, string right) => StreamEntryId.Parse(left).CompareTo(StreamEntryId.Parse(right)) < 0;
    }
}
