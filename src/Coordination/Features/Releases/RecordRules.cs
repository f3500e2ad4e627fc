using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>Finds the records that this release would no longer see, and those that it could not write.</summary>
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

    /// <summary>Returns the error of each call if Redis has other partitions or another class for a type; otherwise, null.</summary>
    public static async Task<string?> FindOtherLayoutAsync(RedisStore store, RecordType type, CancellationToken cancellationToken)
    {
        try
        {
            await store.Storage.EnsureAsync(type.Layout, store: false, cancellationToken).ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is PartitionException || e.Message == type.Layout.Refusal)
        {
            return e.Message;
        }
    }

    private static Fact[] FactsOf(RecordType type)
        => [new Fact(Fact.Record, type.Name, ClassName.Of(type.Schema.Json.Type)), PropertyRule.FactOf(type)];

    private static string DescribeRemoval(string name) => $"If this service no longer writes these records, add redis.Removed(\"{name}\").";

    private static string DescribeLoss(IGrouping<string, string> classes)
    {
        var names = string.Join(" or ", classes.Order(StringComparer.Ordinal).Select(name => $"[{name}]"));
        return $"This service has written the records '{classes.Key}' as {names}, but no class has this name now. "
            + $"If the class was renamed or moved, add redis.Record<NewClass>(record => record.Name(\"{classes.Key}\")). "
            + DescribeRemoval(classes.Key);
    }

    private async Task<IEnumerable<string>> CompareAsync(
        IGrouping<string, string> classes, List<Fact> facts, bool isNewBuild, CancellationToken cancellationToken)
    {
        if (Resolve(classes.Key, classes) is not { } type)
        {
            // An earlier build cannot know the types that later ones have added.
            return isNewBuild ? [DescribeLoss(classes)] : [];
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

    /// <summary>Returns the type that has a name in this release; null if there is none.</summary>
    private RecordType? Resolve(string name, IEnumerable<string> formerClasses)
    {
        if (store.Records.All.FirstOrDefault(type => type.Name == name) is { } declared)
        {
            return declared;
        }

        // A class without settings becomes known to the store only at its first use.
        return formerClasses
            .Select(ClassName.Find)
            .OfType<Type>()
            .Where(type => !type.IsGenericType && TypeName.Of(type, configured: null) == name && !IsSourceOfUpcast(type))
            .Select(store.Records.Of)
            .FirstOrDefault(type => type.Name == name);
    }

    private bool IsSourceOfUpcast(Type type)
        => store.Records.All.SelectMany(record => record.Options.Upcasts.Values).Any(upcast => upcast.Type == type);
}
