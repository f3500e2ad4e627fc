using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>Finds the records that this service has written, and that this release could not read or write.</summary>
internal sealed class RecordRules(RedisStore store)
{
    private readonly ConcurrentDictionary<RecordType, Fact[]> _facts = new();

    // Version 0.3 of the library has stored only a checksum of the properties that it has written.
    private readonly ConcurrentDictionary<Fact, bool> _pathsOfEarlierWrites = new();

    /// <summary>Gets the types that this instance has written.</summary>
    public IEnumerable<Fact> Facts => store.Records.Written
        .Where(type => type.Policy.HasCatalog)
        .SelectMany(type => _facts.GetOrAdd(type, FactsOf))
        .Union(_pathsOfEarlierWrites.Keys);

    public IEnumerable<Comparison> List(ReleaseContext context) => context.Facts
        .Where(fact => fact.Kind == Fact.Record && !context.Removals.Covers(fact))
        .GroupBy(fact => fact.Name, fact => fact.Value)
        .Select(classes => new Comparison($"the records '{classes.Key}'", token => CompareAsync(classes, context, token)));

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
        => [new(Fact.Record, type.Name, ClassName.Of(type.Schema.Json.Type)), PropertyRule.FactOf(type), PropertyRule.PathsFactOf(type)];

    private static string DescribeRemoval(RecordType type, ReleaseContext context)
        => $"If this service no longer writes these records, add {context.Removals.CallFor(Fact.Record, type.Name)}.";

    private async Task<IEnumerable<string>> CompareAsync(
        IGrouping<string, string> classes, ReleaseContext context, CancellationToken cancellationToken)
    {
        if (new RecordFinder(store).Find(classes.Key, classes) is not { } type)
        {
            return [];
        }

        if (await FindOtherLayoutAsync(store, type, cancellationToken).ConfigureAwait(false) is { } mismatch)
        {
            return context.IsNewRelease ? [$"{mismatch} {DescribeRemoval(type, context)}"] : [];
        }

        // Otherwise, a migration would not wait for an instance that has not written since its start, and its restart would be refused.
        type.IsWriter = true;

        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        var refusals = catalogs.Select(catalog => catalog.FindRefusalOfWrites()).OfType<string>();
        if (refusals.FirstOrDefault() is { } refusal)
        {
            return [$"{refusal} {DescribeRemoval(type, context)}"];
        }

        if (!context.IsNewRelease)
        {
            return [];
        }

        if (context.Facts.Contains(PropertyRule.FactOf(type)))
        {
            _pathsOfEarlierWrites[PropertyRule.PathsFactOf(type)] = true;
        }

        var difference = await new PropertyRule(type, context).CompareAsync(cancellationToken).ConfigureAwait(false);
        return difference is null ? [] : [difference];
    }
}
