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
    private static readonly CommandMap s_withoutSelect = CommandMap.Create(["SELECT"], available: false);

    private readonly ConnectionMultiplexer _multiplexer;

    private DedicatedConnection(ConnectionMultiplexer multiplexer, EndPoint node)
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

    /// <summary>
    /// Closes the connection immediately. Commands that are waiting for a reply fail, but may have been applied.
    /// </summary>
    public async ValueTask DisposeAsync()
        => await _multiplexer.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);

    /// <summary>Makes one attempt to connect; see <see cref="RedisPrimary.OpenDedicatedAsync"/>.</summary>
    public static async Task<DedicatedConnection> OpenAsync(
        RedisPrimary primary,
        ConfigurationOptions shared,
        string purpose,
        TimeSpan longestReply,
        CancellationToken cancellationToken)
    {
        var node = primary.EndPoint;
        var own = CreateOptions(shared, node, purpose, longestReply);
        var tunnel = new DedicatedTunnel(node, primary.Route, own.Tunnel is PrimaryTunnel outer ? outer.Inner : own.Tunnel);
        own.Tunnel = tunnel;
        FastReconnectPolicy.Use(own, primary.Route);
        if (primary.Source is not ClusterShard && own.DefaultDatabase is null or 0)
        {
            // Otherwise, the client would also send SELECT with each command that it has no method for, such as WAIT.
            own.CommandMap = s_withoutSelect;
        }

        var connection = await ConnectionAttempt.ConnectAsync(own, cancellationToken).ConfigureAwait(false);
        tunnel.Close();
        return new DedicatedConnection(connection, node);
    }

    private static ConfigurationOptions CreateOptions(
        ConfigurationOptions shared, EndPoint primary, string purpose, TimeSpan longestReply)
    {
        var own = shared.Clone();

        own.ServiceName = null;
        own.EndPoints.Clear();
        own.EndPoints.Add(primary);
        own.ClientName = $"{own.ClientName ?? own.Defaults.ClientName}:{purpose}".Replace(' ', '-');
        own.Protocol = RedisProtocol.Resp2;
        own.AbortOnConnectFail = true;
        own.ConnectRetry = 1;
        own.BacklogPolicy = BacklogPolicy.FailFast;

        // The client must not time out before the server replies. Otherwise, the entries in the late reply would count
        // as delivered, although no consumer has received them.
        own.AsyncTimeout = (int)longestReply.TotalMilliseconds + Math.Max(own.AsyncTimeout, 2000);

        // CLIENT UNBLOCK and CONFIG GET require this option, which the application may not have set for its own
        // connection.
        own.AllowAdmin = true;

        // An empty name disables the client's configuration channel, which would need a second socket.
        own.ConfigurationChannel = "";

        return own;
    }
}
