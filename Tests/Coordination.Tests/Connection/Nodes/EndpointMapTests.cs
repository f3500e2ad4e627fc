using System.Net;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

[Trait("Speed", "Fast")]
public sealed class EndpointMapTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Endpoint_map_lets_a_client_connect_to_an_otherwise_unreachable_address()
    {
        // This address is reserved for documentation (RFC 5737), so no server responds there.
        var options = ConfigurationOptions.Parse(redis.ConnectionString);
        var real = (IPEndPoint)options.EndPoints.Single();
        options.EndPoints.Clear();
        options.EndPoints.Add(IPEndPoint.Parse("192.0.2.1:6379"));
        EndpointMap.Parse($"192.0.2.1:6379={real}, [2001:db8::1]:6379={real}").ApplyTo(options);

        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        await connection.GetDatabase().PingAsync();
        Assert.Equal("192.0.2.1:6379", EndPointCollection.ToString(connection.GetServers().Single().EndPoint));
    }

    [Fact]
    public async Task Unmapped_endpoint_is_left_unchanged()
    {
        var other = IPEndPoint.Parse("192.0.2.2:6379");
        Assert.Equal(other, await EndpointMap.Parse("192.0.2.1:6379=127.0.0.1:1").GetSocketConnectEndpointAsync(other, default));
    }

    [Theory]
    [InlineData("192.0.2.1:6379")]
    [InlineData("192.0.2.1=127.0.0.1:1")]
    [InlineData("host:6379=127.0.0.1:1")]
    [InlineData("192.0.2.1:6379=127.0.0.1:1,192.0.2.1:6379=127.0.0.1:2")]
    public void Malformed_endpoint_map_text_is_rejected(string text)
        => Assert.Throws<FormatException>(() => EndpointMap.Parse(text));
}
