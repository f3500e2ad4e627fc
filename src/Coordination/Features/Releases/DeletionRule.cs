using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>Finds out whether a new build of shared rows would lack deleted histories that the rows of another version count.</summary>
internal sealed class DeletionRule(Projection projection, Removals removals)
{
    private RecordType Rows => projection.Rows;

    private string VersionPrefix => Rows.NameWithoutVersion + RecordType.VersionMark;

    public async Task<IEnumerable<string>> CompareAsync(CancellationToken cancellationToken)
    {
        var sources = projection.Sources.Where(source => source.HasSharedRows).Select(source => source.Type);
        var keys = sources.SelectMany(source => source.Layout.Tags, (source, tag) => KeepingBuilds.KeyOf(source.Name, tag));
        var partitions = await Task.WhenAll(keys.Select(key => FindAffectedAsync(key, cancellationToken))).ConfigureAwait(false);
        return partitions.OfType<string>().Distinct().Where(earlier => !removals.Covers(Fact.Record, earlier)).Select(Describe);
    }

    private string Describe(string earlier)
        => $"The rows of '{earlier}' count histories that have been deleted. The shared rows of '{Rows.Name}' "
            + "would lack all that the events of these histories have contributed. "
            + "Keep the earlier version, or first copy the figures that must stay into ordinary records. "
            + $"To accept the loss, add {removals.CallFor(Fact.Record, earlier)}.";

    /// <summary>Returns the version that this one replaces, if its current build has seen a deletion in a partition; else null.</summary>
    private async Task<string?> FindAffectedAsync(string key, CancellationToken cancellationToken)
    {
        var current = await ReadBuildsAsync(key, cancellationToken).ConfigureAwait(false);
        var others = current.Keys.Where(name => name != Rows.Name && name.StartsWith(VersionPrefix, StringComparison.Ordinal));
        if (others.MaxBy(name => int.Parse(name.AsSpan(VersionPrefix.Length), CultureInfo.InvariantCulture)) is not { } latest)
        {
            return null;
        }

        var atDeletion = await ReadBuildsAsync(KeepingBuilds.AtLastDeletionOf(key), cancellationToken).ConfigureAwait(false);
        return atDeletion.GetValueOrDefault(latest) == current[latest] ? latest : null;
    }

    private async Task<Dictionary<string, string>> ReadBuildsAsync(string key, CancellationToken cancellationToken)
        => KeepingBuilds.Parse(await projection.Store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false));
}
