using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the indexes of one type whose functions now place a stored record differently. It compares only a sample.</summary>
internal sealed class IndexRule(RecordType type, RedisStore store, RedisDeployment deployment)
{
    public static IEnumerable<Comparison> List(RedisStore store, RedisDeployment deployment) => store.Records.All
        .Where(type => type.Options.Indexes.Count > 0 && !type.Options.IsOfLibrary)
        .Select(type => new Comparison($"the indexes of '{type.Name}'", new IndexRule(type, store, deployment).CompareAsync));

    private async Task<IEnumerable<string>> CompareAsync(CancellationToken cancellationToken)
    {
        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        if (!type.IsProjection && !catalogs.Exists(catalog => catalog.IsStored))
        {
            return [];
        }

        var catalogOf = type.Layout.Tags.Zip(catalogs).ToDictionary();
        var changed = await RecordSample
            .ExamineAsync(store, type, id => FindChangedAsync(id, catalogOf[type.TagOf(id)], cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return changed.SelectMany(indexes => indexes).Distinct().Select(Describe);
    }

    private string Describe(RecordIndex index)
    {
        // An id or an indexed value can be personal data, so the message has neither.
        var problem = $"The index '{index.Name}' now places stored records of '{type.Name}' differently, so queries would be wrong.";
        return type.IsProjection
            ? $"{problem} {ProjectionIdentity.RemedyFor(type)}"
            : $"{problem} Give the index a new name, and add .RemoveIndex(\"{index.Name}\").";
    }

    private async Task<List<RecordIndex>> FindChangedAsync(string id, TypeCatalog catalog, CancellationToken cancellationToken)
    {
        var key = type.KeyOf(id);
        var stored = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        if (TryPlace(id, stored) is not var (lists, places))
        {
            return [];
        }

        // Until its migration has finished, an index lacks records.
        List<RecordIndex> changed = [];
        foreach (var index in type.Options.Indexes.Values.Where(catalog.IsComplete))
        {
            var list = Array.Find(lists, name => name == index.Name || index.HasList(name));
            var place = places.Find(candidate => candidate.Index == index);
            if (list != place?.List || await HasOtherScoreAsync(id, place, cancellationToken).ConfigureAwait(false))
            {
                changed.Add(index);
            }
        }

        if (changed is [])
        {
            return [];
        }

        // A running instance may have written the record meanwhile, even with code that lacks the index.
        var record = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        var current = await store.Storage.ReadAsync(TypeCatalog.KeyOf(type, type.TagOf(id)), cancellationToken).ConfigureAwait(false);
        return record.Version == stored.Version && current.Version == catalog.Version ? changed : [];
    }

    /// <summary>Returns the stored lists of a record, and its places in this release; null if this release cannot compute them.</summary>
    private (string[] Lists, List<Placement> Places)? TryPlace(string id, StoredValue stored)
    {
        try
        {
            var key = type.KeyOf(id);
            var record = StoredRecord.Parse(key, stored.Value);
            if (record is null || type.NeedsReplay(record))
            {
                return null;
            }

            var value = type.Read(key, record);
            var places = type.Options.Indexes.Values.Select(index => index.Place(value, id, store.Records.Json));
            return (Memberships.Of(record).Lists, [.. places.OfType<Placement>()]);
        }
        catch (Exception)
        {
            // One damaged record must not stop a release. The functions of the application can throw any exception.
            return null;
        }
    }

    private async Task<bool> HasOtherScoreAsync(string id, Placement? place, CancellationToken cancellationToken)
    {
        if (place?.Index.OrderOf is null)
        {
            return false;
        }

        var key = type.IndexKeyOf(place.List, type.TagOf(id));
        var score = await deployment.RunAsync(
            key,
            database => database.SortedSetScoreAsync(key, id, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return score is not null && score != place.Score;
    }
}
