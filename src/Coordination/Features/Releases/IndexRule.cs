using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the indexes of one type whose functions now place a stored record differently. It compares only a sample.</summary>
internal sealed class IndexRule(RecordType type, RedisStore store, RedisDeployment deployment)
{
    private const int RecordsAtOnce = 50;

    /// <summary>Lists the comparisons of the application's records. <see cref="ProjectionRules"/> compares those of rows.</summary>
    public static IEnumerable<Comparison> List(RedisStore store, RedisDeployment deployment, RecordSample sample) => store.Records.All
        .Where(type => type.Options.Indexes.Count > 0 && type.Policy.HasCatalog)
        .Select(type => new Comparison(
            $"the indexes of '{type.Name}'", token => new IndexRule(type, store, deployment).CompareAsync(sample, token)));

    public async Task<IEnumerable<string>> CompareAsync(RecordSample sample, CancellationToken cancellationToken)
    {
        var changed = await sample
            .ExamineAsync(type, RecordsAtOnce, record => FindChangedAsync(record, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return changed.SelectMany(indexes => indexes).Distinct().Select(Describe);
    }

    private string Describe(RecordIndex index)
    {
        // An id or an indexed value can be personal data, so the message has neither.
        var problem = $"The index '{index.Name}' now places stored records of '{type.Name}' differently, so queries would be wrong.";
        return type.Policy is RowPolicy
            ? $"{problem} {ProjectionIdentity.RemedyFor(type)}"
            : $"{problem} Give the index a new name, and add .RemoveIndex(\"{index.Name}\").";
    }

    private async Task<List<RecordIndex>> FindChangedAsync(SampledRecord record, CancellationToken cancellationToken)
    {
        if (TryPlace(record) is not { } places)
        {
            return [];
        }

        var lists = Memberships.Of(record.Stored).Lists;
        List<RecordIndex> changed = [];
        foreach (var index in type.Options.Indexes.Values.Where(index => HasPlaced(index, record)))
        {
            var list = Array.Find(lists, name => name == index.Name || index.HasList(name));
            var place = places.Find(candidate => candidate.Index == index);
            if (list != place?.List || await HasOtherScoreAsync(record.Id, place, cancellationToken).ConfigureAwait(false))
            {
                changed.Add(index);
            }
        }

        if (changed is [])
        {
            return [];
        }

        // A running instance may have written the record meanwhile, even with code that lacks the index.
        var isUnchanged = await record.IsUnchangedAsync(store.Storage, cancellationToken).ConfigureAwait(false);
        var catalogKey = TypeCatalog.KeyOf(type, type.TagOf(record.Id));
        var catalog = await store.Storage.ReadAsync(catalogKey, cancellationToken).ConfigureAwait(false);
        return isUnchanged && catalog.Version == record.Catalog.Version ? changed : [];
    }

    // Until its migration has finished, an index lacks records. But a migration skips those that seem up to date.
    private bool HasPlaced(RecordIndex index, SampledRecord record)
        => record.Catalog.IsComplete(index) || (type.IsCurrent(record.Stored) && !record.Catalog.IsRemoved(index.Name));

    /// <summary>Returns the places of a record in this release; null if this release cannot compute them.</summary>
    private List<Placement>? TryPlace(SampledRecord record)
    {
        try
        {
            if (type.NeedsReplay(record.Stored))
            {
                return null;
            }

            var value = type.Read(record.Key, record.Stored);
            var places = type.Options.Indexes.Values.Select(index => index.Place(value, record.Id, store.Records.Json));
            return [.. places.OfType<Placement>()];
        }
        catch (Exception e) when (RecordSample.IsCausedByRecord(e))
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
