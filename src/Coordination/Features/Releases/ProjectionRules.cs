namespace AspireRedis.Coordination;

/// <summary>Finds the projections that have changed without a new version, and those whose new version is not ready yet.</summary>
internal sealed class ProjectionRules(string service, IReadOnlyList<Projection> projections, InstanceReports instances)
{
    public IEnumerable<Comparison> List() => projections.Select(
        projection => new Comparison($"the projection '{projection.Rows.Name}'", token => CompareAsync(projection, token)));

    /// <summary>Describes a projection that is not ready, while the service also runs without it; null if there is none.</summary>
    public async Task<string?> FindHoldAsync(CancellationToken cancellationToken)
    {
        foreach (var projection in projections)
        {
            var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (build?.Phase == BuildPhase.Ready)
            {
                continue;
            }

            // Each version of a projection is a group with the name of its rows.
            var name = projection.Rows.Name;
            var reports = await instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
            var running = reports.Where(report => report.Service == service && report.IsRunning && report.IsRecent);
            if (running.Any(report => report.Groups.All(group => group.Group != name)))
            {
                return $"The projection '{name}' is being built. Until it is ready, the instances without it should serve.";
            }
        }

        return null;
    }

    private static async Task<IEnumerable<string>> CompareAsync(Projection projection, CancellationToken cancellationToken)
    {
        var rows = projection.Rows;
        if (await RecordRules.FindOtherLayoutAsync(projection.Store, rows, cancellationToken).ConfigureAwait(false) is not null)
        {
            return [$"The rows of '{rows.Name}' have other partitions. {ProjectionIdentity.RemedyFor(rows)}"];
        }

        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (!projection.IsOutdated(build))
        {
            return [];
        }

        return [await projection.Identity.DescribeDifferenceAsync(build!, cancellationToken).ConfigureAwait(false)];
    }
}
