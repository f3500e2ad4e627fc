using System.Globalization;
using System.Net;
using System.Net.Sockets;
using AspireRedis.Harness;
using AspireRedis.Harness.Network;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Tests;

public sealed class SimulatedNetworkTests : IAsyncLifetime
{
    private readonly SimulatedNetwork _network = new();
    private readonly int _port = PortAllocator.Next();
    private TcpListener _server = null!;
    private ServiceProcess _one = null!;
    private ServiceProcess _two = null!;

    public ValueTask InitializeAsync()
    {
        Requires.Linux();
        _server = new TcpListener(IPAddress.Parse(SimulatedNetwork.Actual), _port);
        _server.Start();
        _network.Add("server", () => null, _port);
        // Each process sends a line every 50 ms over one connection.
        var script = string.Create(CultureInfo.InvariantCulture,
            $"exec 3<>/dev/tcp/{SimulatedNetwork.Announced}/{_port}; while true; do echo $1 >&3; sleep 0.05; done");
        _one = ServiceProcess.Start("bash", ["-c", script, "bash", "one"]);
        _two = ServiceProcess.Start("bash", ["-c", script, "bash", "two"]);
        _network.Add("one", () => _one.ProcessId);
        _network.Add("two", () => _two.ProcessId);
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Network_cut_blocks_only_the_chosen_process_and_delivers_its_data_after_healing()
    {
        var heard = new Dictionary<string, StreamReader>();
        for (var i = 0; i < 2; i++)
        {
            var reader = new StreamReader((await _server.AcceptTcpClientAsync()).GetStream());
            heard.Add((await reader.ReadLineAsync())!, reader);
        }

        Task<string?> cutOff;
        using (_network.Cut(["one"], ["server"]))
        {
            // Lines that were sent before the cut may still arrive. Continues after one second without a new line.
            do
            {
                cutOff = heard["one"].ReadLineAsync();
            }
            while (await Record.ExceptionAsync(() => cutOff.WaitAsync(TimeSpan.FromSeconds(1))) is not TimeoutException);
            for (var i = 0; i < 10; i++)
            {
                Assert.Equal("two", await heard["two"].ReadLineAsync().WaitAsync(Eventually.DefaultBound));
            }
            Assert.False(cutOff.IsCompleted);

            // While the link is cut, the server must not detect the end of the connection either.
            _one.Kill();
        }

        Assert.Equal("one", await cutOff.WaitAsync(Eventually.DefaultBound));
        while (await heard["one"].ReadLineAsync().WaitAsync(Eventually.DefaultBound) is { } word)
        {
            Assert.Equal("one", word);
        }
    }

    [Fact]
    public void Cutting_off_an_unknown_process_fails()
        => Assert.Contains("nobody", Assert.Throws<ArgumentException>(() => _network.Cut(["nobody"], ["server"])).Message,
        StringComparison.Ordinal);

    public async ValueTask DisposeAsync()
    {
        await _one.DisposeAsync();
        await _two.DisposeAsync();
        await _network.DisposeAsync();
        _server.Dispose();
    }
}
