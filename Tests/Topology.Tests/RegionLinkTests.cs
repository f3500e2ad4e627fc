using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Harness;

namespace AspireRedis.Topology.Tests;

public sealed class RegionLinkTests : IAsyncLifetime
{
    private readonly RegionLink _link = new();
    private readonly TcpListener _echo = new(IPAddress.Loopback, 0);
    private readonly TcpClient _client = new() { NoDelay = true };

    public async ValueTask InitializeAsync()
    {
        _echo.Start();
        var at = _link.Add(new("127.0.0.1", ((IPEndPoint)_echo.LocalEndpoint).Port));
        _ = Task.Run(async () =>
        {
            using var server = await _echo.AcceptTcpClientAsync();
            server.NoDelay = true;
            await server.GetStream().CopyToAsync(server.GetStream());
        });
        await _client.ConnectAsync(at.Host, at.Port);
        await EchoAsync(1);
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        _echo.Dispose();
        await _link.DisposeAsync();
    }

    [Fact]
    public async Task Latency_delays_bytes_in_each_direction()
    {
        _link.Latency = TimeSpan.FromMilliseconds(100);
        Assert.True(await EchoAsync(1) >= TimeSpan.FromMilliseconds(195));
    }

    [Fact]
    public async Task Bandwidth_limits_bytes_in_each_direction()
    {
        _link.BytesPerSecond = 1_000_000;
        Assert.True(await EchoAsync(250_000) >= TimeSpan.FromMilliseconds(450));
    }

    [Fact]
    public async Task Cut_link_buffers_bytes_and_delivers_them_when_it_is_healed()
    {
        _link.Cut();
        Assert.True(_link.IsCut);
        var echo = EchoAsync(1000);
        await Assert.ThrowsAsync<TimeoutException>(() => echo.WaitAsync(TimeSpan.FromMilliseconds(300)));
        _link.Heal();
        await echo.WaitAsync(Eventually.DefaultBound);
    }

    private async Task<TimeSpan> EchoAsync(int count)
    {
        var began = Stopwatch.GetTimestamp();
        var stream = _client.GetStream();
        var sending = stream.WriteAsync(new byte[count]).AsTask();
        await stream.ReadExactlyAsync(new byte[count]).AsTask().WaitAsync(Eventually.DefaultBound);
        await sending;
        return Stopwatch.GetElapsedTime(began);
    }
}
