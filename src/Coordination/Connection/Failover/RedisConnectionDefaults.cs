using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides connection settings that help a service reconnect quickly after a failover.</summary>
/// <remarks>
/// In a test, we killed the primary of a deployment whose Sentinels detect failures after 1 second. Commands failed for
/// 6 to 7 seconds with the StackExchange.Redis defaults, and for 2.5 to 2.8 seconds with these settings.
/// </remarks>
internal static class RedisConnectionDefaults
{
    // The client's default of 5 s is meant for distant servers. A hanging connection attempt must not outlast the failover.
    private const int ConnectTimeoutMilliseconds = 2000;

    /// <summary>
    /// Applies the settings to <paramref name="options"/>. Existing credentials and endpoints are kept. An endpoint
    /// without a port gets the default port.
    /// </summary>
    public static void Apply(ConfigurationOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);

        var port = DefaultPortOf(options);
        for (var i = 0; i < options.EndPoints.Count; i++)
        {
            options.EndPoints[i] = NodeAddress.WithDefaultPort(options.EndPoints[i], port);
        }

        // Host names are resolved for each connection, because a server's address can change. EndpointMap does this,
        // unless the application provides its own tunnel.
        options.ResolveDns = false;
        options.Tunnel ??= EndpointMap.Empty;

        // A service can start before Redis. It then waits, and its health check reports that Redis is unavailable.
        options.AbortOnConnectFail = false;
        ApplyConnectTimeout(options);
        FastReconnectPolicy.Use(options, route: null);

        // The client reconnects only at a heartbeat.
        options.HeartbeatInterval = TimeSpan.FromMilliseconds(100);

        // Without this, the client refuses to send INFO, CONFIG, REPLICAOF and most CLIENT commands.
        options.AllowAdmin = true;

        // Not every proxy supports RESP3.
        options.Protocol ??= RedisProtocol.Resp2;
    }

    private static void ApplyConnectTimeout(ConfigurationOptions options)
    {
        // Only the text of the options shows whether the value is the client's default.
        if (!options.ToString(includePassword: false).Contains("connectTimeout=", StringComparison.Ordinal))
        {
            options.ConnectTimeout = ConnectTimeoutMilliseconds;
        }

        if (options.ConnectTimeout > ConnectTimeoutMilliseconds)
        {
            options.BeforeSocketConnect += WatchAttempt;
        }
    }

    private static void WatchAttempt(EndPoint node, ConnectionType type, Socket socket)
    {
        // A NodeLink opens sockets of no type, and has its own timeout.
        if (type != ConnectionType.None)
        {
            _ = Background.Start(() => CloseIfUnansweredAsync(socket));
        }
    }

    /// <summary>
    /// Makes the client start another attempt if its packets are dropped, because the address may lead to a new primary by now.
    /// The client itself would wait for the whole connect timeout.
    /// </summary>
    private static async Task CloseIfUnansweredAsync(Socket socket)
    {
        await Task.Delay(ConnectTimeoutMilliseconds).ConfigureAwait(false);
        try
        {
            // In a busy process, only the operating system may know that the server has answered.
            if (!socket.Connected && !socket.Poll(TimeSpan.Zero, SelectMode.SelectWrite))
            {
                socket.Dispose();
            }
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The attempt has already failed.
        }
    }

    private static int DefaultPortOf(ConfigurationOptions options)
    {
        if (!string.IsNullOrEmpty(options.ServiceName))
        {
            return 26379;
        }

        return options.Ssl ? 6380 : 6379;
    }
}
