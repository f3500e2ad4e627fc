using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A connection to one node that is not shared, so that its commands may block. Failed commands are never retried; open
/// a new connection instead.
/// </summary>
/// <remarks>
/// Commands may be sent concurrently, but they wait for any blocking command that was sent before them.
/// </remarks>
internal sealed class DedicatedConnection : IAsyncDisposable
{
    private readonly ConnectionMultiplexer _multiplexer;

    public DedicatedConnection(ConnectionMultiplexer multiplexer, EndPoint node)
    {
        _multiplexer = multiplexer;
        Node = node;
        Database = multiplexer.GetDatabase();
    }

    /// <summary>Gets the address of the node. The node may have been demoted since the connection was opened.</summary>
    public EndPoint Node { get; }

    /// <summary>
    /// Gets a value indicating whether the connection is still open. It never reconnects, so all replies come from the
    /// same server process.
    /// </summary>
    public bool IsConnected => _multiplexer.IsConnected;

    /// <summary>Gets the database that sends commands through this connection.</summary>
    public IDatabase Database { get; }

    /// <summary>Returns the node's role and replication state; null if the node does not report them.</summary>
    public async Task<ReplicationInfo?> TryReadReplicationAsync()
    {
        var reading = ReadAsync();
        await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!reading.IsCompletedSuccessfully)
        {
            return null;
        }

        var info = await reading.ConfigureAwait(false);
        return ReplicationInfo.Parse((string?)info ?? "");

        // The client throws at once if INFO is disabled in its command map, as it is for the shards of a cluster.
        async Task<RedisResult> ReadAsync() => await Database.ExecuteAsync("INFO", "replication").ConfigureAwait(false);
    }

    /// <summary>
    /// Closes the connection immediately. Commands that are waiting for a reply fail, but may have been applied.
    /// </summary>
    public async ValueTask DisposeAsync()
        => await _multiplexer.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
}
