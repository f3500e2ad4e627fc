using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IDeadLetters"/>
internal sealed class MemoryDeadLetters(MemoryState state, EventTypes events) : DeadLetterStore
{
    public override Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => StreamOf(stream).DeadLetters.Find(id)?.Letter, cancellationToken);
    }

    protected override Task<string?> MoveToStreamAsync(string stream, string id, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => Requeue(stream, id), cancellationToken);
    }

    public override Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => StreamOf(stream).DeadLetters.Take(id) is not null, cancellationToken);
    }

    // All partitions share one list of dead letters.
    protected override Task<IReadOnlyList<StreamPart>> PartsOfAsync(string stream, CancellationToken cancellationToken)
        => Task.FromResult<IReadOnlyList<StreamPart>>([new(stream, stream, Number: null)]);

    protected override Task<string> NewestAsync(StreamPart part, CancellationToken cancellationToken)
        => state.CallAsync(() => StreamOf(part.Stream).NextDeadLetterId(), cancellationToken);

    protected override Task<long> ReadClockAsync(StreamPart part, CancellationToken cancellationToken)
        => state.CallAsync(() => state.Now.ToUnixTimeMilliseconds(), cancellationToken);

    protected override IAsyncEnumerable<DeadLetter> ReadAsync(
        StreamPart part,
        string after,
        string until,
        CancellationToken cancellationToken)
    {
        return Read().ToAsyncEnumerable();

        IEnumerable<DeadLetter> Read()
        {
            var letter = FindAfter(after);
            while (letter is not null && IsBefore(letter.Id, until))
            {
                yield return letter;
                letter = FindAfter(letter.Id);
            }
        }

        DeadLetter? FindAfter(string id) => state.Read(() => StreamOf(part.Stream).DeadLetters.FindAfter(id)?.Letter);
    }

    private static bool IsBefore(string left, string right)
    {
        return StreamEntryId.Parse(left).CompareTo(StreamEntryId.Parse(right)) < 0;
    }

    private StoredStream StreamOf(string stream) => state.StreamOf(stream, events);

    private string? Requeue(string stream, string id)
    {
        var stored = StreamOf(stream);
        if (stored.DeadLetters.Take(id) is not { } dead)
        {
            return null;
        }

        return stored.Append(dead.Entry.Key, dead.Entry.Fields, dead.Letter.Group);
    }
}
