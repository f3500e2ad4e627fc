namespace AspireRedis.Coordination;

/// <summary>Finds the projections that have changed without a new version, and those whose new version is not ready yet.</summary>
internal sealed class ProjectionRules(
    string service, IReadOnlyList<Projection> projections, InstanceReports instances, RedisDeployment deployment)
{
    public IEnumerable<Comparison> List(ReleaseContext context) => projections.Select(
        projection => new Comparison($"the projection '{projection.Rows.Name}'", token => CompareAsync(projection, context, token)));

    /// <summary>Describes a projection that is not ready, while the service also runs without it; null if there is none.</summary>
    public async Task<Finding?> FindHoldAsync(CancellationToken cancellationToken)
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
                // The health check 'records' reports the same trouble.
                var text = $"The projection '{name}' is being built. Until it is ready, the instances without it should serve.";
                return MigrationFindings.Of(MigrationStatus.Of(name, MigrationState.Running, text));
            }
        }

        return null;
    }

    private async Task<IEnumerable<string>> CompareAsync(Projection projection, ReleaseContext context, CancellationToken cancellationToken)
    {
        var rows = projection.Rows;
        if (await RecordRules.FindOtherLayoutAsync(projection.Store, rows, cancellationToken).ConfigureAwait(false) is not null)
        {
            return [$"The rows of '{rows.Name}' have other partitions. {ProjectionIdentity.RemedyFor(rows)}"];
        }

        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (build is { Phase: not BuildPhase.Removing })
        {
            var differences = await CompareRowsAsync(projection, build, context, cancellationToken).ConfigureAwait(false);
            if (differences is [] || !await IsAbandonedAsync(projection, build, cancellationToken).ConfigureAwait(false))
            {
                return differences;
            }

            projection.AbandonedBuild = build;
        }

        // This instance will begin a build.
        var deletions = new DeletionRule(projection, context.Removals);
        return context.IsNewRelease ? await deletions.CompareAsync(cancellationToken).ConfigureAwait(false) : [];
    }

    private async Task<List<string>> CompareRowsAsync(
        Projection projection, BuildState build, ReleaseContext context, CancellationToken cancellationToken)
    {
        if (projection.IsOutdated(build))
        {
            return [await projection.Identity.DescribeDifferenceAsync(build, cancellationToken).ConfigureAwait(false)];
        }

        // A build that is clearing still has the rows of the earlier one.
        if (!context.IsNewRelease || !build.AcceptsChanges || projection.Rows.Options.Indexes.Count == 0)
        {
            return [];
        }

        var indexes = new IndexRule(projection.Rows, projection.Store, deployment);
        return [.. await indexes.CompareAsync(context.Sample, cancellationToken).ConfigureAwait(false)];
    }

    /// <summary>Returns true if nobody has read the rows of a build, and no other instance runs their version.</summary>
    private async Task<bool> IsAbandonedAsync(Projection projection, BuildState build, CancellationToken cancellationToken)
    {
        if (build.Phase == BuildPhase.Ready)
        {
            return false;
        }

        var reports = await instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var others = reports.Where(report => !report.Id.StartsWith(instances.OwnIdPrefix, StringComparison.Ordinal));
        var groups = others.Where(report => report.IsRunning && report.IsRecent).SelectMany(report => report.Groups);
        return groups.All(group => group.Group != projection.Rows.Name);
    }
}
