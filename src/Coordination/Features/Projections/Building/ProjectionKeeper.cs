using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Builds one projection when necessary, retries its blocked records, and reports its status. Safe for concurrent use.</summary>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle.")]
internal sealed class ProjectionKeeper(Projection projection, IBackendGroups groups, RegionRole region)
{
    private static readonly TimeSpan s_checkInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_progressInterval = TimeSpan.FromSeconds(1);

    private readonly ProjectionVersions _versions = new(projection.Store, groups, projection.Rows.NameWithoutVersion, projection.Logger);
    private readonly DeletionSubscription _deletions = new(projection.Store, projection.Rows.Name, projection.Builds);
    private readonly BlockedRecords _blocked = new(projection);
    private readonly SemaphoreSlim _checking = new(1);
    private readonly ChangeSignal _rebuildRequested = new();
    private volatile MigrationStatus? _status;

    public Projection Projection => projection;

    /// <summary>Gets the consumer group in the stream of each source.</summary>
    public IReadOnlyList<GroupContext> Groups => LazyInitializer.EnsureInitialized(ref field, CreateGroups);

    /// <summary>Gets the last known status; null if the projection is ready and no record is blocked.</summary>
    public MigrationStatus? Status => _status;

    private string Name => projection.Rows.Name;

    /// <summary>Checks the projection until the host stops. Uses the real clock, so that a test need not advance its own.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            var requested = _rebuildRequested.Next;
            await CheckAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            var interval = Status?.State == MigrationState.Running ? s_progressInterval : s_checkInterval;
            await requested.WaitAsync(interval, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Does all work that is due, and updates the <see cref="Status"/>. Throws only if it is cancelled.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        await _checking.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (!region.IsStandby)
            {
                await WorkAndReportAsync(cancellationToken).ConfigureAwait(false);
            }

            Report(await DescribeAsync(cancellationToken).ConfigureAwait(false));
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            await ReportFailureAsync(e, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _checking.Release();
        }
    }

    /// <inheritdoc cref="IProjections.RebuildAsync"/>
    public async Task RebuildAsync(CancellationToken cancellationToken)
    {
        await projection.Store.Storage.EnsureAsync(projection.Rows.Layout, store: true, cancellationToken).ConfigureAwait(false);
        await projection.Builds.ThrowIfFullAsync(cancellationToken).ConfigureAwait(false);
        while (true)
        {
            try
            {
                var current = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
                var clearing = projection.Identity.CreateBuild();
                await projection.Builds.ReplaceAsync(current, clearing, cancellationToken).ConfigureAwait(false);
                _rebuildRequested.Raise();
                return;
            }
            catch (BuildChangedException)
            {
                // That build may have read some histories before this call.
            }
        }
    }

    /// <summary>Returns the current status; null if the projection is ready and no record is blocked.</summary>
    public async Task<MigrationStatus?> DescribeAsync(CancellationToken cancellationToken)
    {
        if (region.IsStandby)
        {
            return null;
        }

        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (projection.IsOutdated(build))
        {
            var difference = await projection.Identity.DescribeDifferenceAsync(build!, cancellationToken).ConfigureAwait(false);
            return MigrationStatus.Of(Name, MigrationState.Outdated, difference);
        }

        if (build is not { AcceptsChanges: true })
        {
            return MigrationStatus.Of(Name, MigrationState.Running, $"The build of the projection '{Name}' is starting.");
        }

        var blocked = await _blocked.ListAsync(cancellationToken).ConfigureAwait(false);
        var failure = $"The projection '{Name}' cannot apply the events of at least {Finding.Count(blocked.Count, "record")}. "
            + "Deploy a fix.";
        if (build.Phase == BuildPhase.Ready)
        {
            return blocked is [] ? null : MigrationStatus.Of(Name, MigrationState.Blocked, failure) with { BlockingRecords = blocked };
        }

        var progress = await HistoryScan.ReadProgressAsync(projection, cancellationToken).ConfigureAwait(false);
        var text = $"The build of the projection '{Name}' has read {progress.Records} histories.";
        var status = blocked is []
            ? MigrationStatus.Of(Name, MigrationState.Running, text)
            : MigrationStatus.Of(Name, MigrationState.Blocked, $"{text} {failure}");
        return status with { Cause = "scan", CheckedRecords = progress.Records, BlockingRecords = blocked };
    }

    private List<GroupContext> CreateGroups()
        => [.. projection.Sources.Select(source => new ProjectionRoute(projection, source, TryReportAsync).CreateGroup())];

    private async Task WorkAndReportAsync(CancellationToken cancellationToken)
    {
        // A function of the application may block this thread.
        var working = Background.Run(() => WorkAsync(cancellationToken));
        while (true)
        {
            await working.WaitAsync(s_progressInterval, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (working.IsCompleted || cancellationToken.IsCancellationRequested)
            {
                await working.ConfigureAwait(false);
                return;
            }

            await TryReportAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task WorkAsync(CancellationToken cancellationToken)
    {
        await projection.Store.Storage.EnsureAsync(projection.Rows.Layout, store: true, cancellationToken).ConfigureAwait(false);
        if (projection.AbandonedBuild is not null)
        {
            await BuildLease.TryRunAsync(projection.Store, projection.Keys.Lease, DeleteAbandonedAsync, cancellationToken)
                .ConfigureAwait(false);
        }

        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        var isOutdated = projection.IsOutdated(build) || (build is not null && build == projection.AbandonedBuild);
        foreach (var group in Groups)
        {
            // The instances whose code has built the rows need all changes.
            group.IsSuspended = isOutdated;
        }

        if (isOutdated)
        {
            return;
        }

        await _versions.RegisterAsync(projection, cancellationToken).ConfigureAwait(false);
        if (build is { AcceptsChanges: true })
        {
            await projection.Identity.AdoptAsync(build, cancellationToken).ConfigureAwait(false);

            // Version 0.2 of the library may have begun this build.
            await SubscribeAsync(build, cancellationToken).ConfigureAwait(false);
            await _blocked.RetryAsync(cancellationToken).ConfigureAwait(false);
        }

        if (build?.Phase != BuildPhase.Ready || !await IsIntactAsync(build, cancellationToken).ConfigureAwait(false))
        {
            await BuildLease.TryRunAsync(projection.Store, projection.Keys.Lease, BuildAsync, cancellationToken).ConfigureAwait(false);
        }

        await _versions.DeleteUnusedAsync(projection, cancellationToken).ConfigureAwait(false);
    }

    private async Task DeleteAbandonedAsync(CancellationToken cancellationToken)
    {
        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (build == projection.AbandonedBuild)
        {
            await _versions.DeleteOwnAsync(projection, cancellationToken).ConfigureAwait(false);
        }

        projection.AbandonedBuild = null;
    }

    private async Task BuildAsync(CancellationToken cancellationToken)
    {
        var build = await projection.Builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (projection.IsOutdated(build))
        {
            return;
        }

        if (build is not { AcceptsChanges: true })
        {
            build = await StartOverAsync(build, cancellationToken).ConfigureAwait(false);
        }
        else if (!await IsIntactAsync(build, cancellationToken).ConfigureAwait(false))
        {
            build = await RepairAsync(build, cancellationToken).ConfigureAwait(false);
        }

        if (build.Phase == BuildPhase.Ready)
        {
            return;
        }

        var histories = await new HistoryScan(projection, build, cancellationToken).RunAsync().ConfigureAwait(false);
        if (await _blocked.IsEmptyAsync(cancellationToken).ConfigureAwait(false))
        {
            await projection.Builds.AdvanceAsync(build, build with { Phase = BuildPhase.Ready }, cancellationToken).ConfigureAwait(false);
            projection.Logger.LogInformation("The projection {Projection} has been built from {Count} histories.", Name, histories);
        }
    }

    private async Task<BuildState> RepairAsync(BuildState damaged, CancellationToken cancellationToken)
    {
        await projection.Builds.ThrowIfFullAsync(cancellationToken).ConfigureAwait(false);
        var build = await StartOverAsync(damaged, cancellationToken).ConfigureAwait(false);
        projection.Logger.LogWarning(
            "The projection {Projection} is being built again, because Redis has lost some of its data, or its group was deleted.", Name);
        return build;
    }

    /// <summary>Begins a build with a new id, deletes all earlier rows, and lets the build accept changes.</summary>
    private async Task<BuildState> StartOverAsync(BuildState? current, CancellationToken cancellationToken)
    {
        var clearing = projection.Identity.CreateBuild();
        var mayHaveOldRows = await projection.Builds.ReplaceAsync(current, clearing, cancellationToken).ConfigureAwait(false);
        if (mayHaveOldRows)
        {
            await projection.Builds.ClearAsync(clearing, cancellationToken).ConfigureAwait(false);
        }

        await projection.Identity.StoreOutlineAsync(clearing, cancellationToken).ConfigureAwait(false);

        // The generations are read first, so that a later deletion of a group always changes them.
        var generations = await SumGenerationsAsync(cancellationToken).ConfigureAwait(false);
        foreach (var group in Groups)
        {
            await groups.CreateAsync(group.Stream.Name, Name, StartPosition.End, cancellationToken).ConfigureAwait(false);
        }

        await SubscribeAsync(clearing, cancellationToken).ConfigureAwait(false);
        var scanning = clearing with { Phase = BuildPhase.Scanning, Generations = generations };
        await projection.Builds.AdvanceAsync(clearing, scanning, cancellationToken).ConfigureAwait(false);
        return scanning;
    }

    /// <summary>Makes the sources keep their deleted histories for a build. Rows with the id of their record need none.</summary>
    private Task SubscribeAsync(BuildState build, CancellationToken cancellationToken)
    {
        var sources = projection.Sources.Where(source => source.HasSharedRows).Select(source => source.Type.Layout);
        return _deletions.UpdateAsync(sources, build, cancellationToken);
    }

    /// <summary>Returns false if the rows of a build may lack changes for ever.</summary>
    private async Task<bool> IsIntactAsync(BuildState build, CancellationToken cancellationToken)
    {
        var generations = await SumGenerationsAsync(cancellationToken).ConfigureAwait(false);
        return generations == build.Generations
            && await projection.Builds.IsInAllPartitionsAsync(build, cancellationToken).ConfigureAwait(false);
    }

    private async Task<long> SumGenerationsAsync(CancellationToken cancellationToken)
    {
        var reads = Groups.Select(group => groups.ReadGenerationAsync(group.Stream.Name, Name, cancellationToken));
        var generations = await Task.WhenAll(reads).ConfigureAwait(false);
        return generations.Sum();
    }

    private async Task ReportFailureAsync(Exception failure, CancellationToken cancellationToken)
    {
        if (!RedisFailure.IsOutage(failure) && failure is not CoordinationException { IsTransient: true })
        {
            var text = $"This instance cannot run the projection '{Name}'.";
            Report(MigrationStatus.Of(Name, MigrationState.Blocked, text, Finding.ErrorOf(failure)), failure);
            return;
        }

        // The connection already logs that Redis is unavailable. A full Redis still answers reads.
        projection.Logger.LogDebug(failure, "The check of the projection {Projection} failed and will be retried.", Name);
        await TryReportAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task TryReportAsync(CancellationToken cancellationToken)
    {
        var describing = DescribeAsync(cancellationToken);
        await ((Task)describing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (describing.IsCompletedSuccessfully)
        {
            Report(await describing.ConfigureAwait(false));
        }
    }

    private void Report(MigrationStatus? status, Exception? failure = null)
    {
        var earlier = _status;
        _status = status;
        if (status is { State: not MigrationState.Running } && status.State != earlier?.State)
        {
            projection.Logger.LogWarning(failure, "{Problem}", status.Description);
        }
    }
}
