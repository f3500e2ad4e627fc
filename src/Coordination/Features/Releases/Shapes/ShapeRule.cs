using System.Collections.Concurrent;

namespace AspireRedis.Coordination;

/// <summary>Finds the stored classes that no longer fit the values that this service has written or read.</summary>
internal sealed class ShapeRule(StoredClasses classes)
{
    // This instance may never use these classes, but the next release must be compared with them.
    private readonly ConcurrentDictionary<Fact, bool> _adopted = new();

    /// <inheritdoc cref="StoredClasses.WrittenFacts"/>
    public IEnumerable<Fact> WrittenFacts => classes.WrittenFacts;

    /// <summary>Gets the shapes that this release reads, and those that it assumes for the records of earlier versions.</summary>
    public IEnumerable<Fact> DeclaredFacts => classes.ReadFacts.Concat(_adopted.Keys).DistinctBy(fact => fact.Field);

    public IEnumerable<Comparison> List(ReleaseContext context)
    {
        var facts = context.Facts.FindAll(fact => !context.Removals.Covers(fact));
        var shapes = facts.Select(ShapeFact.From).OfType<ShapeFact>().ToLookup(fact => fact.Name);
        var outlines = new OutlineFacts(facts);

        // After a removal, the checksums must not take the place of the removed shapes.
        var shaped = context.Facts.Select(ShapeFact.From).OfType<ShapeFact>().Select(fact => fact.Name).ToHashSet();
        var ofShapes = shapes.Select(earlier => Compare(earlier.Key, token => CompareShapesAsync(earlier, context, token)));
        var ofOutlines = outlines.Names
            .Except(shaped)
            .Select(name => Compare(name, token => CompareOutlinesAsync(name, outlines, context, token)));
        return ofShapes.Concat(ofOutlines);
    }

    private static Comparison Compare(ValueName name, Func<CancellationToken, Task<string?>> compareAsync)
    {
        return new Comparison($"the class of {name}", RunAsync);

        async Task<IEnumerable<string>> RunAsync(CancellationToken cancellationToken)
            => await compareAsync(cancellationToken).ConfigureAwait(false) is { } difference ? [difference] : [];
    }

    private async Task<string?> CompareShapesAsync(
        IGrouping<ValueName, ShapeFact> earlier, ReleaseContext context, CancellationToken cancellationToken)
    {
        if (classes.Find(earlier.Key, earlier.Select(fact => fact.Class)) is not { } own)
        {
            return null;
        }

        if (own.IsGuessed && earlier.Any(fact => !fact.IsWritten))
        {
            _adopted[own.ToFact(isWritten: false)] = true;
        }

        // The rule for writers is the stricter one, and has other remedies.
        var judge = new ClassJudge(own, context.Sample, cancellationToken);
        foreach (var shapes in earlier.GroupBy(fact => (fact.IsWritten, fact.Version)).OrderByDescending(shapes => shapes.Key))
        {
            var (isWritten, version) = shapes.Key;
            if (await judge.CompareAsync([.. shapes.Select(fact => fact.Shape)], version, isWritten).ConfigureAwait(false) is { } refusal)
            {
                return refusal;
            }
        }

        return null;
    }

    private async Task<string?> CompareOutlinesAsync(
        ValueName name, OutlineFacts outlines, ReleaseContext context, CancellationToken cancellationToken)
    {
        var writers = outlines.WritersOf(name);
        if (classes.Find(name, writers) is not { } own || own is ClassOfEvents { IsRead: false })
        {
            return null;
        }

        if (writers.Count > 0)
        {
            var events = own is ClassOfRecords { History: { } history } ? classes.EventsOf(history) : [];
            foreach (var written in events.Append(own))
            {
                _adopted[written.ToFact(isWritten: true)] = true;
            }
        }

        return await new ClassJudge(own, context.Sample, cancellationToken).CompareAsync(outlines).ConfigureAwait(false);
    }
}
