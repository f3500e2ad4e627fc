using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.Failover;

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
    public void A_TLS_handshake_that_is_under_way_is_given_up_after_five_seconds()
    {
        var options = Options(ssl: true);
        Begin(options, ConnectionType.None).Dispose();
        Begin(options, ConnectionType.Interactive);

        Assert.False(options.ReconnectRetryPolicy.ShouldRetry(0, 4000));
        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 5000));
    }

    [Fact]
    public void An_attempt_that_failed_is_made_again_whatever_another_connection_does()
    {
        var options = Options(ssl: true);
        Begin(options, ConnectionType.Subscription).Dispose();
        Begin(options, ConnectionType.Interactive);

        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 500));
    }

    [Fact]
    public void Without_TLS_an_attempt_has_half_a_second()
    {
        var options = Options(ssl: false);

        Assert.Null(options.BeforeSocketConnect);
        Assert.False(options.ReconnectRetryPolicy.ShouldRetry(0, 499));
        Assert.True(options.ReconnectRetryPolicy.ShouldRetry(0, 500));
    }

    [Fact]
    public void What_the_user_does_with_a_socket_is_done_once_however_often_the_options_are_copied()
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
