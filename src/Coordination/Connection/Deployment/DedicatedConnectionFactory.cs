using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Opens connections for blocking commands.</summary>
internal static class DedicatedConnectionFactory
{
    private static readonly CommandMap s_withoutSelect = CommandMap.Create(["SELECT"], available: false);
    private static readonly TimeSpan s_reconnectDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// Opens a dedicated connection to the current primary for blocking commands. During a failover, waits for the new
    /// primary.
    /// </summary>
    /// <remarks>
    /// The connection never switches to another node. If a command fails, dispose the connection and open a new one,
    /// which connects to the new primary.
    /// </remarks>
    /// <param name="primary">The primary.</param>
    /// <param name="purpose">The suffix of the connection's name in <c>CLIENT LIST</c>.</param>
    /// <param name="longestReply">
    /// The maximum time for which a command can block on the server. The client waits slightly longer for the reply.
    /// </param>
    /// <param name="bound">
    /// The time for which failed attempts are retried. Without Sentinels, there is only one attempt.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RedisConnectionException">No primary is known, or the primary does not respond.</exception>
    public static async Task<DedicatedConnection> OpenDedicatedAsync(
        this RedisPrimary primary,
        string purpose,
        TimeSpan longestReply,
        TimeSpan bound,
        CancellationToken cancellationToken)
    {
        var start = primary.Clock.GetTimestamp();
        while (true)
        {
            var changed = primary.Route?.Changed;
            using var attempting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            var attempt = OpenOnceAsync(primary, purpose, longestReply, attempting.Token);
            if (changed is not null && await Task.WhenAny(attempt, changed).ConfigureAwait(false) == changed)
            {
                // Another node is now the primary. An attempt to connect to the old one could take the entire connect
                // timeout.
                await attempting.CancelAsync().ConfigureAwait(false);
            }

            try
            {
                var connection = await attempt.ConfigureAwait(false);
                if (primary.Route is not { } route || connection.Node.Equals(route.Primary))
                {
                    return connection;
                }

                await connection.DisposeAsync().ConfigureAwait(false);
            }
            catch (OperationCanceledException)
                when (attempting.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
            {
                // The attempt was cancelled above, because the primary has changed. Try the new primary.
            }
            catch (RedisConnectionException) when (changed is not null && primary.Clock.GetElapsedTime(start) < bound)
            {
                await Task.WhenAny(changed, Task.Delay(s_reconnectDelay, primary.Clock, cancellationToken))
                    .ConfigureAwait(false);
            }
        }
    }

    private static async Task<DedicatedConnection> OpenOnceAsync(
        RedisPrimary primary,
        string purpose,
        TimeSpan longestReply,
        CancellationToken cancellationToken)
    {
        var node = primary.EndPoint;
        var own = CreateOptions(primary.Options, node, purpose, longestReply);
        var tunnel = new DedicatedTunnel(node, primary.Route, own.Tunnel is PrimaryTunnel outer ? outer.Inner : own.Tunnel);
        own.Tunnel = tunnel;
        FastReconnectPolicy.Use(own, primary.Route);
        if (!primary.Source.HasOwnCommandMap && own.DefaultDatabase is null or 0)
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
