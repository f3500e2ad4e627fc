using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

[Trait("Speed", "Fast")]
public sealed class ConnectionStringTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public void Error_names_an_unsupported_topology()
    {
        var e = Assert.Throws<ArgumentException>(() => RedisConnectionString.Parse("a:1,Topology = ring"));

        Assert.Contains("'ring' for 'topology'", e.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("redis://host", "host:6379")]
    [InlineData("rediss://host", "host:6379,ssl=True")]
    [InlineData("redis://:p%40ss%2C%2F=@host:7000/2", "host:7000,password=p@ss,/=,defaultDatabase=2")]
    [InlineData("redis://me:secret@[::1]:7000/", "[::1]:7000,user=me,password=secret")]
    [InlineData("redis://a_b:1,redis://c:2,serviceName=shop,password=x://y", "a_b:1,c:2,serviceName=shop,password=x://y")]
    public void Redis_URL_is_parsed_into_host_port_credentials_and_database(string text, string expected)
    {
        var options = RedisConnectionString.Parse(text);

        var parts = options.ToString(includePassword: true).Split(',').Order(StringComparer.Ordinal);
        Assert.Equal(expected.Split(',').Order(StringComparer.Ordinal), parts);
    }

    [Theory]
    [InlineData("tcp://hidden", "unsupported scheme")]
    [InlineData("redis://", "URL is invalid")]
    [InlineData("redis://:hid/den@host", "percent-encoded")]
    [InlineData("redis://hidden@host", "only one word before '@'")]
    [InlineData("redis://host/hidden", "only a database number")]
    [InlineData("redis://host?password=hidden", "after a comma")]
    [InlineData("redis://:hidden@a,redis://b", "must have the same")]
    [InlineData(":hidden@host:6379", "invalid host name")]
    [InlineData("host/hidden", "invalid host name")]
    [InlineData("host,password=a,hidden=c", "after the password")]
    [InlineData("host,password=hidden,sslHost=name", "Add 'ssl=true'")]
    public void Invalid_address_error_gives_the_reason_and_omits_the_password(string text, string reason)
    {
        var e = Assert.Throws<ArgumentException>(() => RedisConnectionString.Parse(text));

        Assert.Contains(reason, e.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("hidden", e.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("host", "host:6379")]
    [InlineData("host,ssl=true", "host:6380")]
    [InlineData("host,serviceName=shop", "host:26379")]
    public void Missing_port_falls_back_to_the_default_for_every_connection_type(string text, string expected)
    {
        var options = RedisConnectionString.Parse(text);
        RedisConnectionDefaults.Apply(options);

        Assert.Equal(expected, EndPointCollection.ToString(options.EndPoints.Single()));
    }

    [Fact]
    public async Task Deployment_connects_to_a_url()
    {
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        await using var deployment = await RedisDeployment.ConnectAsync(
            $"{(options.Ssl ? "rediss" : "redis")}://{EndPointCollection.ToString(options.EndPoints.Single())}/3");

        Assert.Equal(3, await deployment.RunAsync("key", database => Task.FromResult(database.Database), repeatable: true));
        await deployment.RunAsync("key", database => database.PingAsync(), repeatable: true);
    }

    [Fact]
    public void Cluster_connection_string_is_rejected_for_Redlock_nodes()
    {
        var options = new RedlockOptions();
        options.AddNodes("a:1,b:2,c:3,topology=cluster");

        Assert.Contains("cluster", Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
    }
}
