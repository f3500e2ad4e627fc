using AspireRedis.Coordination.Connection;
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
    [InlineData("valkey://default:secret@host:6380", "host:6380,user=default,password=secret")]
    [InlineData("VALKEYS://:secret@HOST:6380/", "host:6380,password=secret,ssl=True")]
    [InlineData("  redis://:secret@one:1,two:2 , ssl = true,\r\n", "one:1,two:2,password=secret,ssl=True")]
    [InlineData("host:6380,password=k3y+/A=,ssl=1,abortConnect=False", "host:6380,password=k3y+/A=,ssl=True,abortConnect=False")]
    [InlineData("one , PASSWORD = k3y @/#?%+:é , two:2,::1,10.0.0.1\u00A0", "one,two:2,::1,10.0.0.1,password=k3y @/#?%+:é")]
    [InlineData("redis://:p%40ss%2C%2F=@host:7000/2", "host:7000,password=p@ss,/=,defaultDatabase=2")]
    [InlineData("redis://me:secret@[::1]:7000/", "[::1]:7000,user=me,password=secret")]
    [InlineData("redis://a_b:1,redis://c:2,serviceName=shop,password=x://y", "a_b:1,c:2,serviceName=shop,password=x://y")]
    public void Address_is_parsed_into_host_port_credentials_and_database(string text, string expected)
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
    [InlineData("redis://me:a,hidden=b@host:6380", "write a comma as %2C")]
    [InlineData("host:6380,password=a,hidden", "write the comma as %2C")]
    [InlineData("host:6380,sentinelPassword=a,,10.0.0.1", "after the password")]
    [InlineData("host:6380,password=a,hidden:99999", "after the password")]
    [InlineData("one:6379,two:637O,password=hidden", "Part 2 of the connection string has an invalid host name or port")]
    [InlineData("host:70000,password=hidden", "invalid host name or port")]
    [InlineData("host,6379,password=hidden", "invalid host name or port")]
    [InlineData("host:6380/2", "invalid host name or port")]
    [InlineData("default:hidden@host:6380", "invalid host name")]
    [InlineData("default:hidden=@host:6380", "neither an address nor a known option")]
    [InlineData("host:6380,hidden==", "neither an address nor a known option")]
    [InlineData("redis-cli -h host -p 6380 -a hidden --tls", "invalid host name")]
    [InlineData("redis-cli --tls -u redis://default:hidden@host:6380", "unsupported scheme")]
    [InlineData("\uFEFFredis://default:hidden@host:6380", "unsupported scheme")]
    [InlineData("\"host:6380,ssl=true,password=hidden\"", "invalid host name")]
    [InlineData("REDIS_URL=rediss://default:hidden@host:6380", "unknown option 'REDIS_URL'")]
    [InlineData("host:6380,tls=true,password=hidden", "unknown option 'tls'")]
    [InlineData("host:6380 password=hidden ssl=true", "with commas")]
    [InlineData("host:6380,ssl=true;password=hidden", "with commas")]
    [InlineData("host:6380,serviceName=shop;password=hidden", "with commas")]
    [InlineData("host:6380,ssl=hidden", "invalid value for 'ssl'")]
    [InlineData("host:6380,tunnel=hidden", "invalid value for 'tunnel'")]
    [InlineData("host:6380,connectTimeout=0", "positive number of milliseconds")]
    [InlineData("host,password=hidden,sslHost=name", "Add 'ssl=true'")]
    public void Invalid_address_error_gives_the_reason_and_omits_the_password(string text, string reason)
    {
        var e = Assert.Throws<ArgumentException>(() => RedisConnectionString.Parse(text));

        Assert.Contains(reason, e.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("hidden", e.ToString(), StringComparison.Ordinal);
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

    [Theory]
    [InlineData("host", 2000)]
    [InlineData("host,syncTimeout=9000", 2000)]
    [InlineData("host,connectTimeout=500", 500)]
    [InlineData("host,CONNECTTIMEOUT=5000", 5000)]
    public void Connect_timeout_is_two_seconds_unless_it_is_set(string text, int expected)
    {
        var options = CurrentCredentials.Copy(RedisConnectionString.Parse(text));
        RedisConnectionDefaults.Apply(options);

        Assert.Equal(expected, options.ConnectTimeout);
    }

    [Fact]
    public void Rest_of_a_password_with_a_semicolon_does_not_become_a_Redlock_node()
    {
        var e = Assert.Throws<ArgumentException>(() => new RedlockOptions().AddNodes("a:1,b:2,c:3,password=x;hidden"));

        Assert.DoesNotContain("hidden", e.ToString(), StringComparison.Ordinal);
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
