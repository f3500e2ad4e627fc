namespace AspireRedis.Coordination;

/// <summary>Decides what each call of <c>Removed</c> means, because a group, a job and a record type can have the same name.</summary>
/// <remarks>A plain name means the group that the service has dropped, or else the job, or else the records.</remarks>
/// <param name="removed">The <see cref="ReleaseDeclaration.Removed"/>.</param>
/// <param name="stored">The facts of the earlier releases.</param>
/// <param name="own">The facts of this instance.</param>
internal sealed class Removals(IReadOnlySet<string> removed, List<Fact> stored, List<Fact> own)
{
    /// <summary>Gets the facts that keep the meaning of each name after the facts of its group or job have been deleted.</summary>
    public IEnumerable<Fact> Facts => removed
        .Select(name => new Fact(Fact.Removal, name, MeaningOf(name)))
        .Where(fact => fact.Value != Fact.Record);

    /// <summary>Returns the call that removes a job or a record type.</summary>
    public string CallFor(string kind, string name)
        => PlainNameMeans(kind, name) ? $"redis.Removed(\"{name}\")" : $"redis.Removed(\"{kind}:{name}\")";

    /// <summary>Returns true if the release has removed a job or a record type.</summary>
    public bool Covers(string kind, string name)
        => removed.Contains($"{kind}:{name}") || (removed.Contains(name) && PlainNameMeans(kind, name));

    public bool Covers(Fact fact) => fact.Kind switch
    {
        Fact.Group => removed.Contains(fact.Name) || removed.Contains(fact.Stream),
        Fact.Job => Covers(Fact.Job, fact.Name),
        Fact.Record or Fact.Properties or Fact.Paths or Fact.Fold => Covers(Fact.Record, fact.Name),
        Fact.Written or Fact.Read => removed.Count > 0 && ShapeFact.From(fact) is { } shape && Covers(shape),
        _ => false,
    };

    private bool Covers(ShapeFact shape)
    {
        var name = shape.Name.Name;
        var isRemovedRecord = shape.Name.Kind == StoredKind.Record && Covers(Fact.Record, name);
        return isRemovedRecord || removed.Contains(ShapeFact.RemovalOf(name, shape.Version));
    }

    // A job of version 0.3 has no fact.
    private bool PlainNameMeans(string kind, string name)
        => kind == Fact.Job ? MeaningOf(name) != Fact.Group : MeaningOf(name) == Fact.Record;

    private string MeaningOf(string name)
    {
        if (HasDropped(Fact.Group, name))
        {
            return Fact.Group;
        }

        return HasDropped(Fact.Job, name) ? Fact.Job : Fact.Record;
    }

    private bool HasDropped(string kind, string name)
    {
        return stored.Contains(new Fact(Fact.Removal, name, kind)) || StreamsIn(stored).Except(StreamsIn(own)).Any();

        IEnumerable<string> StreamsIn(List<Fact> facts)
            => facts.Where(fact => fact.Kind == kind && fact.Name == name).Select(fact => fact.Stream);
    }
}
