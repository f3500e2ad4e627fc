using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

[Trait("Speed", "Fast")]
public sealed class FastReconnectPolicyTests : IDisposable
{
    private readonly TcpListener _server = new(IPAddress.Loopback, 0);
    private readonly List<Socket> _sockets = [];

    public FastReconnectPolicyTests() => _server.Start();

    public void Dispose()
    {
        _sockets.ForEach(s => s.Dispose());
        _server.Dispose();
    }

    [Fact]
    public void TLS_handshake_is_abandoned_after_five_seconds()
    {
        var options = Options(ssl: true);
        Begin(options, ConnectionType.None).Dispose();
        Begin(options, ConnectionType.Interactive);

        Assert.False(options.ReconnectRetryPolicy.ShouldRetry(0, 4000));
        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 5000));
    }

    [Fact]
    public void Failed_connection_attempt_is_retried_regardless_of_other_connections()
    {
        var options = Options(ssl: true);
        Begin(options, ConnectionType.Subscription).Dispose();
        Begin(options, ConnectionType.Interactive);

        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 500));
    }

    [Fact]
    public void Connection_attempt_without_TLS_times_out_after_half_a_second()
    {
        var options = Options(ssl: false);

        Assert.Null(options.BeforeSocketConnect);
        Assert.False(options.ReconnectRetryPolicy.ShouldRetry(0, 499));
        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 500));
    }

    [Fact]
    public void User_socket_callback_runs_once_even_if_the_options_are_cloned_repeatedly()
    {
        var calls = 0;
        var options = new ConfigurationOptions { Ssl = true, BeforeSocketConnect = (_, _, _) => calls++ };
        FastReconnectPolicy.Use(options, route: null);
        var copy = options.Clone();
        FastReconnectPolicy.Use(copy, route: null);

        Begin(copy, ConnectionType.Interactive);

        Assert.Equal(1, calls);
        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 500));
    }

    private static ConfigurationOptions Options(bool ssl)
    {
        var options = new ConfigurationOptions { Ssl = ssl };
        FastReconnectPolicy.Use(options, route: null);
        return options;
    }

    /// <summary>Creates a socket in the same way as StackExchange.Redis does at the start of a connection attempt.</summary>
    private Socket Begin(ConfigurationOptions options, ConnectionType type)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _sockets.Add(socket);
        options.BeforeSocketConnect!(_server.LocalEndpoint, type, socket);
        socket.Connect(_server.LocalEndpoint);
        return socket;
    }
}
