namespace AspireRedis.Coordination;

/// <summary>Finds all keys of a record type. Any instance can continue from a <see cref="ScanPosition"/>.</summary>
/// <remarks>A key can appear more than once. The caller stores the position, together with the results of its own work.</remarks>
/// <param name="store">The store.</param>
/// <param name="layout">The name and the partitions of the type.</param>
/// <param name="keysPerPage">The approximate number of keys that the caller wants at once.</param>
/// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
internal sealed class ResumableScan(RedisStore store, PartitionLayout layout, int keysPerPage, CancellationToken cancellationToken)
{
    public const int MaxKeysPerPage = 1000;

    private static readonly TimeSpan s_maxSearchTime = TimeSpan.FromSeconds(1);

    // Grows among many other keys, where small pages would need too many round trips.
    private int _nextPageSize;

    public ScanPosition Position { get; set; } = new(Servers: null);

    /// <summary>Returns true if the position is valid. Otherwise, moves it to the beginning.</summary>
    /// <remarks>
    /// A scan can miss keys if a server fails over or restarts, or if a slot moves. Call this before the first page and after the last.
    /// </remarks>
    public async Task<bool> KeepPositionOrRestartAsync()
    {
        var servers = await store.Storage.IdentifyServersAsync(layout, cancellationToken).ConfigureAwait(false);
        if (servers == Position.Servers)
        {
            return true;
        }

        Position = new ScanPosition(servers);
        return false;
    }

    /// <summary>Advances until the position is worth storing: the scan has found keys, has ended, or has searched for a while.</summary>
    public async Task<IReadOnlyList<string>> ReadNextAsync()
    {
        var start = store.Clock.GetTimestamp();
        while (true)
        {
            var size = Math.Clamp(_nextPageSize, keysPerPage, MaxKeysPerPage);
            var page = await store.Storage.ScanAsync(layout, Position.Cursor, size, cancellationToken).ConfigureAwait(false);
            Position = Position with { Cursor = page.Next, HasEnded = page.Next is null };
            _nextPageSize = page.Items.Count < keysPerPage / 2 ? 2 * size : size / 2;

            if (page.Items.Count > 0 || Position.HasEnded || store.Clock.GetElapsedTime(start) >= s_maxSearchTime)
            {
                return page.Items;
            }
        }
    }

    /// <summary>Continues until a scan has found all keys.</summary>
    /// <param name="visitAsync">Gets each result of <see cref="ReadNextAsync"/>.</param>
    /// <param name="waitForReplicasAsync">Ensures that no later failover can undo what the scan has seen.</param>
    public async Task RunToEndAsync(Func<IReadOnlyList<string>, Task> visitAsync, Func<Task> waitForReplicasAsync)
    {
        await KeepPositionOrRestartAsync().ConfigureAwait(false);
        do
        {
            while (!Position.HasEnded)
            {
                var keys = await ReadNextAsync().ConfigureAwait(false);
                await visitAsync(keys).ConfigureAwait(false);
            }

            await waitForReplicasAsync().ConfigureAwait(false);
        }
        while (!await KeepPositionOrRestartAsync().ConfigureAwait(false));
    }
}

/// <summary>The place at which a <see cref="ResumableScan"/> continues.</summary>
/// <param name="Servers">The result of <see cref="IStorage.IdentifyServersAsync"/> before the first page; null until then.</param>
/// <param name="Cursor">The cursor of the next page; null for the first.</param>
/// <param name="HasEnded">true if no page follows.</param>
internal sealed record ScanPosition(string? Servers, string? Cursor = null, bool HasEnded = false);
