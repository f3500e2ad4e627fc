namespace AspireRedis.Coordination;

/// <summary>Finds keys of all record types in one scan of each primary. Each call continues that scan only as far as it must.</summary>
/// <remarks>Not safe for concurrent use.</remarks>
/// <param name="deployment">The deployment.</param>
/// <param name="names">The names of the types whose keys are kept.</param>
internal sealed class SampleScan(RedisDeployment deployment, IEnumerable<string> names)
{
    public const int MaxRecords = 1000;

    // Redis needs a few milliseconds for such a page, during which other clients wait.
    public const int KeysPerPage = 4000;

    private const string KeysOfRecords = "*:{*}:*";

    private readonly Dictionary<string, HashSet<string>> _keys = names.Distinct().ToDictionary(name => name, _ => new HashSet<string>());
    private readonly Dictionary<RedisPrimary, Position> _positions = [];

    /// <summary>Returns the ids that the scan has found so far.</summary>
    public IEnumerable<string> IdsOf(RecordType type) => _keys[type.Name].Select(type.IdIn).OfType<string>();

    /// <summary>Scans until a type has enough keys, or has no further ones.</summary>
    /// <returns>false if the scan of a primary has reached <paramref name="maxPages"/> before that.</returns>
    public async Task<bool> ContinueAsync(RecordType type, int maxPages, CancellationToken cancellationToken)
    {
        var keys = _keys[type.Name];
        var hasEnded = true;
        foreach (var primary in type.Layout.Tags.Select(tag => deployment.PrimaryOf(tag)).Distinct())
        {
            var position = _positions.GetValueOrDefault(primary, new Position(KeyScan.Start, Pages: 0));
            while (keys.Count < MaxRecords && position.Cursor is not null && position.Pages < maxPages)
            {
                var page = await KeyScan.ScanAsync(primary, KeysOfRecords, position.Cursor, KeysPerPage, cancellationToken)
                    .AsReadAsync()
                    .ConfigureAwait(false);
                Keep(page.Items);
                position = new Position(page.Next, position.Pages + 1);
                _positions[primary] = position;
            }

            hasEnded &= position.Cursor is null;
        }

        return hasEnded || keys.Count == MaxRecords;
    }

    private void Keep(IEnumerable<string> found)
    {
        foreach (var key in found)
        {
            if (_keys.TryGetValue(RecordType.NameIn(key), out var ofType) && ofType.Count < MaxRecords)
            {
                ofType.Add(key);
            }
        }
    }

    /// <summary>The progress on one primary. The cursor is null at the end.</summary>
    private sealed record Position(string? Cursor, int Pages);
}
