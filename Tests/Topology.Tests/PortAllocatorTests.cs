using System.Globalization;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Harness;

namespace AspireRedis.Topology.Tests;

public sealed class PortAllocatorTests
{
    [Fact]
    public void Ports_are_free_and_never_repeated()
    {
        var ports = new int[300];
        Parallel.For(0, ports.Length, i => ports[i] = PortAllocator.Next());

        Assert.Equal(ports.Length, ports.Distinct().Count());
        using var listener = new TcpListener(IPAddress.Loopback, ports[0]);
        listener.Start();
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("0.0.0.0")]
    public void Port_with_a_listener_is_not_returned(string address)
    {
        using var listener = new TcpListener(IPAddress.Parse(address), 0);
        listener.Start();
        var port = ((IPEndPoint)listener.LocalEndpoint).Port;

        Assert.NotEqual(port, PortAllocator.Next(port));
    }

    [Fact]
    public async Task Allocated_port_stays_reserved_for_its_process_even_without_a_listener()
    {
        await using var other = PuppetProcess.Start("port", []);
        await other.WaitForOutputAsync("holding");
        var port = int.Parse(other.Output.Trim().Split(' ')[1], CultureInfo.InvariantCulture);

        Assert.NotEqual(port, PortAllocator.Next(port));

        other.Kill();
        Assert.Equal(port, PortAllocator.Next(port));
    }
}
