using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Keeps readers from seeing rows that are being built or removed. Safe for concurrent use.</summary>
internal sealed class RowReader(Projection projection)
{
    private static readonly TimeSpan s_maxWait = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_firstPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_maxPause = TimeSpan.FromMilliseconds(250);

    private volatile BuildState? _lastReady;

    /// <inheritdoc cref="IReadGuard.ReadAsync"/>
    /// <remarks>No id of a build ever returns. So if one build is ready before and after the read, it was ready during the read.</remarks>
    public async Task<T> ReadAsync<T>(IReadOnlyList<string> tags, Func<Task<T>> readAsync, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var before = _lastReady;
        while (true)
        {
            before ??= await WaitUntilReadyAsync(tags, start, cancellationToken).ConfigureAwait(false);
            var result = await readAsync().ConfigureAwait(false);
            var after = await FindReadyAsync(tags, cancellationToken).ConfigureAwait(false);
            if (after == before)
            {
                return result;
            }

            before = after;
        }
    }

    /// <inheritdoc cref="IReadGuard.RequireReadyAsync"/>
    public async Task RequireReadyAsync(Transaction tx, string tag)
    {
        var build = await projection.Builds.ReadAsync(tx, tag).ConfigureAwait(false);
        if (build?.Phase != BuildPhase.Ready || projection.IsOutdated(build))
        {
            // If the wait succeeds, the commit finds that the state has changed, and the function runs again.
            await WaitUntilReadyAsync([tag], Stopwatch.GetTimestamp(), CancellationToken.None).ConfigureAwait(false);
        }
    }

    private async Task<BuildState> WaitUntilReadyAsync(IReadOnlyList<string> tags, long start, CancellationToken cancellationToken)
    {
        // An instance with the wrong partitions would find no build, and hide the cause.
        await projection.Store.Storage.EnsureAsync(projection.Rows.Layout, store: false, cancellationToken).ConfigureAwait(false);

        var pause = s_firstPause;
        while (true)
        {
            if (await FindReadyAsync(tags, cancellationToken).ConfigureAwait(false) is { } build)
            {
                return build;
            }

            if (Stopwatch.GetElapsedTime(start) >= s_maxWait)
            {
                throw new ProjectionNotReadyException(projection.Rows.Name);
            }

            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
            pause = TimeSpan.FromTicks(Math.Min(2 * pause.Ticks, s_maxPause.Ticks));
        }
    }

    /// <summary>Returns the build that is ready in all these partitions; null if there is none.</summary>
    private async Task<BuildState?> FindReadyAsync(IReadOnlyList<string> tags, CancellationToken cancellationToken)
    {
        var builds = await Task.WhenAll(tags.Select(tag => projection.Builds.ReadAsync(tag, cancellationToken))).ConfigureAwait(false);
        var first = builds[0];
        projection.ThrowIfOutdated(first);

        var isReady = first?.Phase == BuildPhase.Ready && Array.TrueForAll(builds, build => build == first);
        var ready = isReady ? first : null;
        _lastReady = ready;
        return ready;
    }
}
