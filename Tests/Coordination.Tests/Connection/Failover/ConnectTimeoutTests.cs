using System.Diagnostics;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

/// <summary>Takes two clients through the same failover: one with the default connect timeout, and one with 15 s.</summary>
public sealed class ConnectTimeoutTests(ITestOutputHelper output)
{
    private const string Key = "key";
    private const string LongTimeout = "connectTimeout=15000";

    // The attempts of the clients can be out of step. A client that waits for its timeout is about 10 s late.
    private static readonly TimeSpan s_tolerance = TimeSpan.FromSeconds(4);

    [Fact]
    public async Task Client_leaves_a_primary_that_drops_packets()
    {
        Requires.Linux();
        await using var servers = await OwnServers.StartAsync(new());
        await using var usual = await ConnectAsync(servers.ConnectionString);
        await using var patient = await ConnectAsync($"{servers.ConnectionString},{LongTimeout}");

        servers.Server.Kill();
        using var former = new DroppingPort(servers.Server.Node.Port);

        await AssertSameOutageAsync(usual, patient);
    }

    [Fact]
    public async Task Client_leaves_the_primary_of_a_shard_that_drops_packets()
    {
        Requires.Linux();
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        await using var usual = await ConnectAsync(cluster.ConnectionString);
        await using var patient = await ConnectAsync($"{cluster.ConnectionString},{LongTimeout}");
        var primary = await cluster.PrimaryOfAsync(KeySlot.Of(Key));

        cluster[primary].Kill();
        using var former = new DroppingPort(primary.Port);

        await AssertSameOutageAsync(usual, patient);
    }

    [Fact]
    public async Task Client_follows_an_address_whose_former_server_drops_packets()
    {
        Requires.Linux();
        await using var former = await OwnServers.StartAsync();
        await using var next = await OwnServers.StartAsync();
        using var droppingUsual = new DroppingPort(port: 0);
        using var droppingPatient = new DroppingPort(port: 0);
        var usualNames = new NameServer();
        var patientNames = new NameServer();
        await using var usual = await ConnectAsync(former.ConnectionString, usualNames);
        await using var patient = await ConnectAsync($"{former.ConnectionString},{LongTimeout}", patientNames);

        usualNames.Resolve = _ => droppingUsual.EndPoint;
        patientNames.Resolve = _ => droppingPatient.EndPoint;
        former.Server.Kill();
        await Eventually.TrueAsync(() => droppingUsual.HasWaitingClient && droppingPatient.HasWaitingClient, "the clients try to connect");
        usualNames.Resolve = _ => next.Server.Node.Address.EndPoint;
        patientNames.Resolve = usualNames.Resolve;

        await AssertSameOutageAsync(usual, patient);
    }

    [Fact]
    public async Task Client_leaves_a_primary_whose_name_no_longer_exists()
    {
        await using var servers = await OwnServers.StartAsync(new());
        var names = new NameServer();
        await using var usual = await ConnectAsync(servers.ConnectionString, names);
        await using var patient = await ConnectAsync($"{servers.ConnectionString},{LongTimeout}", names);

        var former = servers.Server.Node.Address.EndPoint;
        names.Resolve = node => node.Equals(former) ? throw new SocketException((int)SocketError.HostNotFound) : node;
        servers.Server.Kill();

        await AssertSameOutageAsync(usual, patient);
    }

    private static async Task<TestClient> ConnectAsync(string connectionString, NameServer? names = null)
    {
        var client = await TestClient.ConnectAsync(connectionString, configure: options => options.Tunnel = names);
        await UntilWritesAsync(client);
        return client;
    }

    private static async Task<TimeSpan> UntilWritesAsync(TestClient client)
    {
        var start = Stopwatch.GetTimestamp();
        await Eventually.HoldsAsync(
            () => client.Deployment.RunAsync(Key, database => database.StringSetAsync(Key, 1), repeatable: true),
            "the client writes to the primary");
        return Stopwatch.GetElapsedTime(start);
    }

    private async Task AssertSameOutageAsync(TestClient usual, TestClient patient)
    {
        var outages = await Task.WhenAll(UntilWritesAsync(usual), UntilWritesAsync(patient));

        var report = $"outage by default: {outages[0].TotalSeconds:0.00} s; with {LongTimeout}: {outages[1].TotalSeconds:0.00} s";
        output.WriteLine(report);
        Assert.True(outages[1] < outages[0] + s_tolerance, report);
    }

    private sealed class NameServer : Tunnel
    {
        public Func<EndPoint, EndPoint> Resolve { get; set; } = node => node;

        public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(EndPoint endpoint, CancellationToken cancellationToken)
            => new(Resolve(endpoint));
    }

    /// <summary>A port whose queue of connections is full, so that Linux drops the packets of new ones.</summary>
    private sealed class DroppingPort : IDisposable
    {
        private readonly Socket _listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        private readonly Socket _first = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);

        public DroppingPort(int port)
        {
            _listener.Bind(new IPEndPoint(IPAddress.Loopback, port));
            _listener.Listen(backlog: 0);
            _ = _first.ConnectAsync(EndPoint);
        }

        public EndPoint EndPoint => _listener.LocalEndPoint!;

        public bool HasWaitingClient => IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpConnections()
            .Any(connection => connection.State == TcpState.SynSent && connection.RemoteEndPoint.Equals(EndPoint));

        public void Dispose()
        {
            _first.Dispose();
            _listener.Dispose();
        }
    }
}
