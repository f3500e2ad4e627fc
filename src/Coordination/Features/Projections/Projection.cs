using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One version of a projection, as this instance declares it. Safe for concurrent use.</summary>
/// <remarks>docs/explanation/architecture.md explains how the classes in this folder work together.</remarks>
internal sealed class Projection
{
    /// <exception cref="InvalidOperationException">The declaration names an event or a type that it cannot project.</exception>
    public Projection(RedisStore store, RecordType rows, ILogger logger)
    {
        Store = store;
        Rows = rows;
        Logger = logger;
        FailureLogger = new ThrottledLogger(logger, $"failures of the projection {rows.Name}", store.Clock);
        Keys = new ProjectionKeys(rows);
        Builds = new BuildStore(store, rows);
        Writer = new RowWriter(this);

        // Instances continue each other's scans, so all need the same order.
        var sources = rows.Options.Projected.Select(declared => new ProjectionSource(store, rows, declared, logger));
        Sources = [.. sources.OrderBy(source => source.Type.Name, StringComparer.Ordinal)];
        if (Sources.Where(source => source.HasOwnRows).ToList() is [var first, var second, ..])
        {
            throw new InvalidOperationException(
                $"In the projection '{rows.Name}', both '{first.Type.Name}' and '{second.Type.Name}' use On without a row id, so deleting "
                + "either record would delete the other's part of the row. In all sources but one, pass 'e => e.RecordId' as the first "
                + "argument of On, which deletes nothing. Then increase the Version.");
        }

        Identity = new ProjectionIdentity(this);
    }

    public RedisStore Store { get; }

    public RecordType Rows { get; }

    public ILogger Logger { get; }

    /// <summary>Gets the logger for blocked records. A faulty function can block all of them.</summary>
    public ILogger FailureLogger { get; }

    public ProjectionKeys Keys { get; }

    public BuildStore Builds { get; }

    public RowWriter Writer { get; }

    /// <summary>Gets the semaphore for reading an event that exceeds a <see cref="ReadLimit"/>. Many of those could fill the heap.</summary>
    public SemaphoreSlim LargeEventTurn { get; } = new(1);

    public IReadOnlyList<ProjectionSource> Sources { get; }

    public ProjectionIdentity Identity { get; }

    /// <summary>Gets or sets the unfinished build that other code has left, and that this instance replaces; null for none.</summary>
    public BuildState? AbandonedBuild { get; set; }

    /// <inheritdoc cref="ProjectionIdentity.IsOutdated"/>
    public bool IsOutdated(BuildState? build) => Identity.IsOutdated(build);

    public void ThrowIfOutdated(BuildState? build) => Identity.ThrowIfOutdated(build);
}
