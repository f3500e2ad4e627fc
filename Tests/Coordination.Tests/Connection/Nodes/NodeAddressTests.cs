using System.Net;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

[Trait("Speed", "Fast")]
public sealed class NodeAddressTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    /// <summary>The first address either refuses connections, as ::1 often does for localhost, or never responds (RFC 5737).</summary>
    [Theory]
    [InlineData("::1")]
    [InlineData("192.0.2.1")]
    public async Task Host_name_with_several_addresses_resolves_to_the_one_that_is_listening(string first)
    {
        var server = (IPEndPoint)RedisConnectionString.Parse(redis.ConnectionString).EndPoints.Single();

        Assert.Equal(server, await NodeAddress.FindListeningAsync([IPAddress.Parse(first), server.Address], server.Port, default));
    }

    /// <summary>The Sentinels announce host names, which the client resolves again for each connection.</summary>
    [Fact]
    public async Task Every_connection_of_a_deployment_resolves_host_names()
    {
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        var port = ((IPEndPoint)options.EndPoints.Single()).Port;
        RedisConnectionDefaults.Apply(options);

        Assert.Equal(new IPEndPoint(IPAddress.Loopback, port),
            await options.Tunnel!.GetSocketConnectEndpointAsync(new DnsEndPoint("localhost", port), default));
    }

    [Theory]
    [InlineData("10.0.0.1:7000@17000,redis-1.example", "redis-1.example")]
    [InlineData("10.0.0.1:7000@17000,,shard-id=x", null)]
    [InlineData("10.0.0.1:7000@17000", null)]
    public void Cluster_node_keeps_its_IP_address_as_well_as_its_announced_host_name(string address, string? name)
    {
        var node = ClusterNodeState.Parse($"id {address} master - 0 0 1 connected 0-5460", new DnsEndPoint("seed", 1)).Address!;

        Assert.Equal(IPEndPoint.Parse("10.0.0.1:7000"), node);
        Assert.Equal(name, (node as NamedEndPoint)?.Host);
    }
}
