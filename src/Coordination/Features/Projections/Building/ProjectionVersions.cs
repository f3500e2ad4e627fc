using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Lists the versions of one projection in Redis, so that code which no longer declares a version can delete it.</summary>
internal sealed class ProjectionVersions(RedisStore store, IConsumerGroups groups, string name, ILogger logger)
{
    private static readonly RedisTransactionOptions s_evenIfFull = new() { EvenIfFull = true };

    private readonly string _key = $"{name}@versions:{HashTag.Default}";

    /// <summary>Lists the version of this instance as being in use.</summary>
    public async Task RegisterAsync(Projection own, CancellationToken cancellationToken)
    {
        var sources = own.Sources.Select(source => new StoredSource(source.Type.Name, source.Type.Options.Partitions));
        var version = new ProjectionVersion(own.Rows.Name, own.Rows.Options.Partitions, [.. sources]);
        var versions = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var stored = versions.Find(other => other.Name == version.Name);
        if (stored is { UnusedSince: null } && stored.Sources.SequenceEqual(version.Sources))
        {
            return;
        }

        await ChangeAsync(version.Name, _ => version, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Notes since when no instance runs the other versions, and deletes those that have been unused for long enough.</summary>
    public async Task DeleteUnusedAsync(Projection own, CancellationToken cancellationToken)
    {
        var versions = await ReadAsync(cancellationToken).ConfigureAwait(false);
        foreach (var version in versions.Where(other => other.Name != own.Rows.Name))
        {
            if (await IsRunningAsync(version, cancellationToken).ConfigureAwait(false))
            {
                continue;
            }

            var now = store.Clock.GetUtcNow();
            if (version.UnusedSince is null)
            {
                await ChangeAsync(version.Name, stored => stored?.MarkUnused(now), cancellationToken).ConfigureAwait(false);
            }
            else if (now - version.UnusedSince >= ChangeStream.UnusedVersionPeriod)
            {
                var lease = new ProjectionKeys(RowsOf(version)).Lease;
                await BuildLease.TryRunAsync(store, lease, token => DeleteAsync(version, token), cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Deletes what other code has stored under the version of this instance. That code may have had other sources.</summary>
    public async Task DeleteOwnAsync(Projection own, CancellationToken cancellationToken)
    {
        var versions = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var version = versions.Find(other => other.Name == own.Rows.Name) ?? new(own.Rows.Name, own.Rows.Options.Partitions, []);
        await DeleteAsync(version, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc cref="IProjections.DeleteAsync"/>
    public async Task<bool> DeleteAllAsync(CancellationToken cancellationToken)
    {
        var versions = await ReadAsync(cancellationToken).ConfigureAwait(false);
        foreach (var version in versions)
        {
            if (await IsRunningAsync(version, cancellationToken).ConfigureAwait(false))
            {
                throw new InvalidOperationException(
                    $"A running instance still declares the projection '{version.Name}'. Upgrade or stop that instance first.");
            }
        }

        try
        {
            foreach (var version in versions)
            {
                await DeleteAsync(version, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (BuildChangedException e)
        {
            throw new InvalidOperationException($"Another instance has begun to build or to delete the projection '{name}'.", e);
        }

        return versions.Count > 0;
    }

    private static RecordType RowsOf(ProjectionVersion version)
    {
        var declaration = new RecordDeclaration { Name = version.Name, Partitions = version.Partitions };
        return new RecordType(typeof(RemovedRow), declaration, RecordPolicy.OfApplication, ProjectionJson.Default.Options);
    }

    private async Task DeleteAsync(ProjectionVersion version, CancellationToken cancellationToken)
    {
        var rows = RowsOf(version);
        var builds = new BuildStore(store, rows);
        var removal = BuildState.New(BuildPhase.Removing, checksum: "");
        var current = await builds.ReadAsync(cancellationToken).ConfigureAwait(false);
        await builds.ReplaceAsync(current, removal, cancellationToken).ConfigureAwait(false);
        var sources = version.Sources.Select(source => new PartitionLayout(source.Name, source.Partitions));
        await new DeletionSubscription(store, version.Name, builds).UpdateAsync(sources, removal, cancellationToken).ConfigureAwait(false);
        await builds.ClearAsync(removal, cancellationToken).ConfigureAwait(false);
        foreach (var stream in StreamsOf(version))
        {
            await groups.DeleteAsync(stream, version.Name, cancellationToken).ConfigureAwait(false);
        }

        await Task.WhenAll(rows.Layout.Tags.Select(DeleteOwnersAsync)).ConfigureAwait(false);

        // The entry in the list goes last, because it leads here again after a crash.
        await builds.AdvanceAsync(removal, next: null, cancellationToken).ConfigureAwait(false);
        await ChangeAsync(version.Name, _ => null, cancellationToken).ConfigureAwait(false);
        logger.LogInformation("The projection {Projection} has been deleted.", version.Name);

        Task DeleteOwnersAsync(string partition)
        {
            var key = NameUse.KeyOfCopy(NameUse.ListKeyOfRecords(rows.Layout), rows.Layout, partition);
            return store.RunSystemAsync(tx => Task.FromResult(tx.Write(key, value: null)), s_evenIfFull, cancellationToken);
        }
    }

    private async Task<bool> IsRunningAsync(ProjectionVersion version, CancellationToken cancellationToken)
    {
        var reads = StreamsOf(version).Select(stream => groups.DescribeAsync(stream, version.Name, cancellationToken));
        var statuses = await Task.WhenAll(reads).ConfigureAwait(false);
        return Array.Exists(statuses, status => status?.Consumers > 0);
    }

    private IEnumerable<string> StreamsOf(ProjectionVersion version)
        => version.Sources.Select(source => ChangeStream.Of(source.Name, source.Partitions, store.Events).Name);

    private async Task<List<ProjectionVersion>> ReadAsync(CancellationToken cancellationToken)
    {
        var stored = await store.Storage.ReadAsync(_key, cancellationToken).ConfigureAwait(false);
        return ProjectionJson.Parse<List<ProjectionVersion>>(stored) ?? [];
    }

    /// <summary>Replaces the entry of one version. Null stands for a version that is not listed.</summary>
    private Task ChangeAsync(string version, Func<ProjectionVersion?, ProjectionVersion?> change, CancellationToken cancellationToken)
    {
        return store.RunSystemAsync(RunAsync, s_evenIfFull, cancellationToken);

        async Task RunAsync(Transaction tx)
        {
            var stored = await tx.ReadStoredAsync(_key).ConfigureAwait(false);
            var versions = ProjectionJson.Parse<List<ProjectionVersion>>(stored) ?? [];
            var changed = change(versions.Find(other => other.Name == version));
            versions.RemoveAll(other => other.Name == version);
            if (changed is not null)
            {
                versions.Add(changed);
            }

            tx.Write(_key, versions.Count == 0 ? null : ProjectionJson.ToBytes(versions));
        }
    }
}

/// <summary>The facts that another release needs to delete a version.</summary>
/// <param name="Name">The name of the rows and of the consumer groups, such as <c>ticket-row@v1</c>.</param>
/// <param name="Partitions">The partitions of the rows.</param>
/// <param name="Sources">The record types that the version projects.</param>
/// <param name="UnusedSince">The time since which no instance has run the version; null while one does.</param>
internal sealed record ProjectionVersion(string Name, Partitions? Partitions, StoredSource[] Sources, DateTimeOffset? UnusedSince = null)
{
    public ProjectionVersion MarkUnused(DateTimeOffset now) => this with { UnusedSince = UnusedSince ?? now };
}

internal sealed record StoredSource(string Name, Partitions? Partitions);

/// <summary>A row of a version whose class this code lacks. It has no properties, because a deletion reads only the header.</summary>
internal sealed record RemovedRow;
