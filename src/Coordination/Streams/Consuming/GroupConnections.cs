using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// The connections through which an instance of a group acknowledges entries and reads partitions. There is one for each primary, which all
/// partitions share. Safe for concurrent use.
/// </summary>
/// <remarks>
/// Each connection always leads to the same server process, whereas the shared connection follows the primary. Entries that were read or
/// verified on that server can therefore be acknowledged by their ids alone.
/// </remarks>
/// <param name="name">The suffix of the connections' names in <c>CLIENT LIST</c>.</param>
internal sealed class GroupConnections(string name)
{
    // When this timeout expires, the connection is replaced.
    private static readonly TimeSpan s_maxReplyTime = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<RedisPrimary, DedicatedConnection> _open = new();
    private readonly ConcurrentDictionary<RedisPrimary, SemaphoreSlim> _opening = new();

    /// <summary>Closes a connection after a failure, unless a new one would fail in the same way.</summary>
    public static ValueTask DiscardAsync(DedicatedConnection? connection, Exception failure)
    {
        var isPointless = GroupFailures.IsRefusal(failure) || RedisFailure.IsOnOtherNode(failure);
        if (connection is null || isPointless)
        {
            return default;
        }

        return connection.DisposeAsync();
    }

    /// <summary>Returns the connection to a primary, and opens it if necessary.</summary>
    /// <param name="primary">The primary.</param>
    /// <param name="mustBeNew">true to replace the connection even if it works.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="StackExchange.Redis.RedisConnectionException">No primary is known, or it does not respond.</exception>
    public async ValueTask<DedicatedConnection> GetAsync(
        RedisPrimary primary,
        bool mustBeNew,
        CancellationToken cancellationToken)
    {
        if (primary.Route?.DedicatedGate is { } gate)
        {
            await gate.WaitAsync(cancellationToken).ConfigureAwait(false);
        }

        var opening = _opening.GetOrAdd(primary, static _ => new(1));
        await opening.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (_open.TryGetValue(primary, out var current))
            {
                if (!mustBeNew && current.IsConnected && current.Node.Equals(primary.EndPoint))
                {
                    return current;
                }

                // Close the old connection first, because the server may be at its limit of connections.
                await current.DisposeAsync().ConfigureAwait(false);
            }

            var opened = await primary.OpenDedicatedAsync(name, s_maxReplyTime, primary.RetryTimeout, cancellationToken)
                .ConfigureAwait(false);
            _open[primary] = opened;
            return opened;
        }
        finally
        {
            opening.Release();
        }
    }

    public Task CloseAsync() => Task.WhenAll(_open.Values.Select(connection => connection.DisposeAsync().AsTask()));
}
