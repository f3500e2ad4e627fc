using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>A dead letter, and the entry from which it was made.</summary>
internal sealed record StoredDeadLetter(DeadLetter Letter, StoredEntry Entry);

/// <summary>The dead letters of a stream, ordered by id.</summary>
internal sealed class StoredDeadLetters
{
    private readonly Dictionary<string, StoredDeadLetter> _byId = [];
    private readonly RankedSet<(ulong Ms, ulong Sequence)> _ids = [];

    public int Count => _byId.Count;

    public IEnumerable<StoredDeadLetter> All => _ids.Select(LetterOf);

    public StoredDeadLetter? Find(string id) => _byId.GetValueOrDefault(id);

    /// <summary>Returns the first dead letter with a higher id; null if there is none.</summary>
    public StoredDeadLetter? FindAfter(string id) => _ids.After(StreamEntryId.Parse(id)).Select(LetterOf).FirstOrDefault();

    public void Add(StoredDeadLetter dead)
    {
        _byId.Add(dead.Letter.Id, dead);
        _ids.Add(StreamEntryId.Parse(dead.Letter.Id));
    }

    /// <summary>Removes a dead letter, and returns it; null if there is none.</summary>
    public StoredDeadLetter? Take(string id)
    {
        if (_byId.Remove(id, out var dead))
        {
            _ids.Remove(StreamEntryId.Parse(id));
        }

        return dead;
    }

    private StoredDeadLetter LetterOf((ulong Ms, ulong Sequence) id) => _byId[$"{id.Ms}-{id.Sequence}"];
}
