using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>Finds the records that this service has written, and that this release could not read or write.</summary>
internal sealed class RecordRules(ReleaseDeclaration release, RedisStore store)
{
    private readonly ConcurrentDictionary<RecordType, Fact[]> _facts = new();

    /// <summary>Gets the types that this instance has written.</summary>
    public IEnumerable<Fact> Facts => store.Records.Written
        .Where(type => !type.IsProjection && !type.Options.IsOfLibrary)
        .SelectMany(type => _facts.GetOrAdd(type, FactsOf));

    public IEnumerable<Comparison> List(List<Fact> facts, bool isNewBuild) => facts
        .Where(fact => fact.Kind == Fact.Record && !release.Removed.Contains(fact.Name))
        .GroupBy(fact => fact.Name, fact => fact.Value)
        .Select(classes => new Comparison($"the records '{classes.Key}'", token => CompareAsync(classes, facts, isNewBuild, token)));

    /// <summary>Returns the error of each call if Redis has other partitions for a type; otherwise, null.</summary>
    public static async Task<string?> FindOtherLayoutAsync(RedisStore store, RecordType type, CancellationToken cancellationToken)
    {
        try
        {
            await store.Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (PartitionException e)
        {
            return e.Message;
        }
    }

    private static Fact[] FactsOf(RecordType type)
        => [new Fact(Fact.Record, type.Name, ClassName.Of(type.Schema.Json.Type)), PropertyRule.FactOf(type)];

    private static string DescribeRemoval(string name) => $"If this service no longer writes these records, add redis.Removed(\"{name}\").";

    private async Task<IEnumerable<string>> CompareAsync(
        IGrouping<string, string> classes, List<Fact> facts, bool isNewBuild, CancellationToken cancellationToken)
    {
        if (new RecordFinder(store).Find(classes.Key, classes) is not { } type)
        {
            return [];
        }

        if (await FindOtherLayoutAsync(store, type, cancellationToken).ConfigureAwait(false) is { } mismatch)
        {
            return isNewBuild ? [$"{mismatch} {DescribeRemoval(type.Name)}"] : [];
        }

        // Otherwise, a migration would not wait for an instance that has not written since its start, and its restart would be refused.
        type.IsWriter = true;

        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        var refusals = catalogs.Select(catalog => catalog.FindRefusalOfWrites()).OfType<string>();
        if (refusals.FirstOrDefault() is { } refusal)
        {
            return [$"{refusal} {DescribeRemoval(type.Name)}"];
        }

        if (!isNewBuild)
        {
            return [];
        }

        var difference = await new PropertyRule(type, store).CompareAsync(facts, cancellationToken).ConfigureAwait(false);
        return difference is null ? [] : [difference];
    }
}
