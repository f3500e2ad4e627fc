using System.Net;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A short-lived connection to one server, for reading or changing its role. It bypasses the application's tunnel, which leads to the
/// current primary.
/// </summary>
internal sealed class NodeProbe : IAsyncDisposable
{
    private readonly ConnectionMultiplexer _connection;

    private NodeProbe(EndPoint node, ConnectionMultiplexer connection)
    {
        Node = node;
        _connection = connection;
    }

    public EndPoint Node { get; }

    /// <summary>Gets database 0, even if the options select another one.</summary>
    public IDatabase Database => _connection.GetDatabase(0);

    public static async Task<NodeProbe> OpenAsync(
        ConfigurationOptions options, EndPoint node, Tunnel? tunnel, TimeSpan bound, CancellationToken cancellationToken)
    {
        var own = SentinelLink.OptionsFor(options, node, "probe", tunnel);
        own.AbortOnConnectFail = true;
        own.ConnectRetry = 1;
        own.ConnectTimeout = (int)NodeTls.ConnectTimeout(options, bound).TotalMilliseconds;
        own.AsyncTimeout = (int)bound.TotalMilliseconds;
        own.BacklogPolicy = BacklogPolicy.FailFast;
        // The application may have disabled ROLE for its own connections.
        own.CommandMap = CommandMap.Default;
        return new NodeProbe(node, await ConnectionAttempt.ConnectAsync(own, cancellationToken).ConfigureAwait(false));
    }

    public async Task<bool> IsPrimaryAsync() => (await RoleAsync().ConfigureAwait(false)).IsPrimary;

    /// <summary>Returns the node's role, whether the node is connected to its primary, and its replication offset.</summary>
    public async Task<(bool IsPrimary, bool IsLinked, long Offset)> RoleAsync()
    {
        var role = await Database.ExecuteAsync("ROLE").ConfigureAwait(false);
        // A primary replies with {master, offset, replicas}; a replica replies with {slave, host, port, link state, offset}.
        return (string?)role[0] == "master" ? (true, true, (long)role[1]) : (false, (string?)role[3] == "connected", (long)role[4]);
    }

    public async ValueTask DisposeAsync() => await _connection.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
}
