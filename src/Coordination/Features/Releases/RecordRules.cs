namespace AspireRedis.Coordination;

/// <summary>Finds the records that this service has written, and that this release could not write.</summary>
internal sealed class RecordRules(RedisStore store)
{
    /// <summary>Gets the types that this instance has written.</summary>
    public IEnumerable<Fact> Facts
        => store.Written.Records.Select(type => new Fact(Fact.Record, type.Name, ClassName.Of(type.Schema.Json.Type)));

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

    private static string DescribeRemoval(RecordType type, ReleaseContext context)
        => $"If this service no longer writes these records, add {context.Removals.CallFor(Fact.Record, type.Name)}.";

    private async Task<IEnumerable<string>> CompareAsync(
        IGrouping<string, string> classes, ReleaseContext context, CancellationToken cancellationToken)
    {
        if (FindType(classes.Key, classes) is not { } type)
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
        return refusals.FirstOrDefault() is { } refusal ? [$"{refusal} {DescribeRemoval(type, context)}"] : [];
    }

    private RecordType? FindType(string name, IEnumerable<string> formerClasses)
    {
        var finder = new ClassFinder(store);
        if (finder.FindKnownRecord(name) is { } known)
        {
            return known;
        }

        return finder.GuessRecord(name, formerClasses) is { } guessed ? store.Records.Guess(guessed) : null;
    }
}
