namespace AspireRedis.Coordination;

/// <summary>Decides which changes of one class refuse a release, and words the refusal.</summary>
/// <remarks>No message quotes a stored value or the reason why it is unreadable, because these can contain personal data.</remarks>
internal sealed class ClassJudge(StoredClass own, RecordSample sample, CancellationToken cancellationToken)
{
    private const int MaxListedChanges = 5;

    private List<Legibility>? _readings;

    /// <summary>Compares the class, or that of an upcast, with the earlier shapes of one version.</summary>
    /// <param name="shapes">The shapes.</param>
    /// <param name="version">Their version.</param>
    /// <param name="isWritten">true if the service has stored them; false if it has only read them.</param>
    /// <returns>The refusal; null if there is none.</returns>
    public async Task<string?> CompareAsync(List<JsonShape> shapes, int version, bool isWritten)
    {
        // This code refuses each value of a newer version when it meets it, and a new version replays a computed one.
        if (version > own.Version || (version < own.Version && own.IsComputed))
        {
            return null;
        }

        if (own.JsonOf(version) is not { } json)
        {
            return await RequireUpcastAsync(version, isWritten).ConfigureAwait(false);
        }

        var shape = ShapeBuilder.Of(json);
        var changes = shapes.SelectMany(stored => ShapeComparison.Compare(stored, shape)).Distinct().ToList();

        // A replay mends a state that its class cannot read. But the indexes would still list it under a former name.
        changes.RemoveAll(change => own.IsComputed && !change.IsOfMember);
        if (changes is [] || !await own.MayMeetAsync(version, cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        var certain = changes.FindAll(change => IsRefusedWithoutSample(change, isWritten));
        if (certain is [] && !await IsMostlyLostAsync(countsPartial: isWritten).ConfigureAwait(false))
        {
            return null;
        }

        return Describe(json.Type, certain is [] ? changes : certain, version, isWritten);
    }

    /// <summary>Compares the class with a sample, because earlier versions of the library have stored no shape.</summary>
    /// <returns>The refusal; null if there is none.</returns>
    public async Task<string?> CompareAsync(OutlineFacts outlines)
    {
        if (own.IsComputed)
        {
            return null;
        }

        if (!outlines.Contains(own) && await IsMostlyLostAsync(countsPartial: false).ConfigureAwait(false))
        {
            return $"The properties or the Version of {own.Type.Name} have changed, so most of {own.Name} would be unreadable. "
                + $"Give a new property a default. For another change, {DescribeNextVersion()}";
        }

        // A path also changes if a converter or a dictionary takes over the same JSON, so a record must confirm the loss.
        var dropped = outlines.ListDroppedPaths(own);
        if (dropped is [] || !(await SampleAsync().ConfigureAwait(false)).Contains(Legibility.Partial))
        {
            return null;
        }

        var changes = dropped.ConvertAll(path => new ShapeChange(ShapeChangeKind.Removed, $"drops {path}", $"Keep {path}."));
        return Describe(own.Type, changes, own.Version, isWritten: true);
    }

    // A reader does not know the shapes of the writer, so it may need less than its earlier class allowed.
    private static bool IsRefusedWithoutSample(ShapeChange change, bool isWritten)
        => isWritten ? change.Kind != ShapeChangeKind.Converted : change.Kind == ShapeChangeKind.Replaced;

    private async Task<string?> RequireUpcastAsync(int version, bool isWritten)
    {
        if (!await own.MayMeetAsync(version, cancellationToken).ConfigureAwait(false))
        {
            return null;
        }

        if (!isWritten && !await IsMostlyLostAsync(countsPartial: false).ConfigureAwait(false))
        {
            return null;
        }

        var deletion = own.Name.Kind == StoredKind.Record
            ? "You can delete the upcast when the migration has finished."
            : $"If no value of that version is stored any more, add {DescribeRemoval(version)} instead.";
        return $"{own.Type.Name} has version {own.Version}, and cannot read version {version} of {own.Name}. "
            + $"Keep the old class under another name, and add {own.UpcastFrom(version)}. {deletion}";
    }

    // A few values may have been unreadable before. They must not stop a release.
    private async Task<bool> IsMostlyLostAsync(bool countsPartial)
    {
        var readings = await SampleAsync().ConfigureAwait(false);
        var lost = readings.Count(reading => reading == Legibility.Failed || (countsPartial && reading == Legibility.Partial));
        return lost > readings.Count(reading => reading != Legibility.Irrelevant) - lost;
    }

    private async Task<List<Legibility>> SampleAsync()
        => _readings ??= await own.SampleAsync(sample, cancellationToken).ConfigureAwait(false);

    private string Describe(Type changed, List<ShapeChange> changes, int version, bool isWritten)
    {
        var use = isWritten ? "has stored" : "reads";
        List<string> sentences = [$"{changed.Name} no longer fits {own.Name} that this service {use}."];
        foreach (var change in changes.Take(MaxListedChanges))
        {
            sentences.Add($"It {change.Text}. {change.Remedy}".TrimEnd());
        }

        if (changes.Count > MaxListedChanges)
        {
            sentences.Add($"These are {MaxListedChanges} of {changes.Count} changes.");
        }

        sentences.Add(DescribeLastRemedy(changes, version, isWritten));
        if (own.IsGuessed)
        {
            sentences.Add($"If this service no longer uses the class, add {DescribeRemoval(version)}.");
        }

        return string.Join(' ', sentences);
    }

    private string DescribeLastRemedy(List<ShapeChange> changes, int version, bool isWritten)
    {
        if (version < own.Version)
        {
            return $"The class of an Upcast must read each value of version {version}.";
        }

        if (isWritten)
        {
            var hasRemedy = changes.Exists(change => change.Remedy is not null);
            return $"{(hasRemedy ? "Otherwise" : "To make this change")}, {DescribeNextVersion()}";
        }

        return changes.Exists(change => change.Kind == ShapeChangeKind.Replaced)
            ? "If the removal and the addition are unrelated, deploy them in two separate releases."
            : $"If the writer has a new version, {DescribeNextVersion()}";
    }

    private string DescribeNextVersion()
        => own.IsComputed ? $"add {own.NextVersion}." : $"keep the old class under another name, and add {own.NextVersion}.";

    private string DescribeRemoval(int version) => $"redis.Removed(\"{ShapeFact.RemovalOf(own.Name.Name, version)}\")";
}
