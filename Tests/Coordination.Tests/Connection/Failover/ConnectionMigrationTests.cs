using System.Net;
using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

[Trait("Speed", "Fast")]
public sealed class ConnectionMigrationTests
{
    [Fact]
    public async Task Earlier_switchover_does_not_close_a_connection_that_the_next_one_drains()
    {
        var clock = new FakeTimeProvider();
        var route = new PrimaryRoute(new FailoverObserver(NullLogger.Instance, clock, isAnnounced: false), clock);
        route.Follow(new IPEndPoint(IPAddress.Loopback, 1), planned: false);
        var first = SwitchOverAsync(port: 2);
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        route.Register(socket, route.Primary!, dedicated: true);
        clock.Advance(TimeSpan.FromMilliseconds(990));

        var second = SwitchOverAsync(port: 3);
        clock.Advance(TimeSpan.FromMilliseconds(10));
        await first;
        Assert.False(socket.SafeHandle.IsClosed);

        clock.Advance(TimeSpan.FromSeconds(1));
        await second;
        Assert.True(socket.SafeHandle.IsClosed);

        Task SwitchOverAsync(int port)
        {
            route.Follow(new IPEndPoint(IPAddress.Loopback, port), planned: true);
            return new ConnectionMigration(route, planned: true, NullLogger.Instance).RunAsync();
        }
    }
}
