using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the properties from which programs in other languages get their environment variables.</summary>
public sealed class ConnectionPropertyTests
{
    [Fact]
    public async Task Single_server_has_the_properties_of_the_Redis_of_Aspire()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var redis = builder.AddRedisServer("redis").WithPassword(builder.AddParameter("password", "p@ss/word", secret: true));
        Allocate(redis.Resource);

        var properties = await ReadAsync(redis.Resource);

        Assert.Equal(("127.0.0.1", "7001", "p@ss/word"), (properties["Host"], properties["Port"], properties["Password"]));
        Assert.Equal("redis://:p%40ss%2Fword@127.0.0.1:7001", properties["Uri"]);
    }

    [Fact]
    public async Task Uri_has_the_login_of_its_user_and_the_scheme_for_TLS()
    {
        var redis = OwnModel.Create(RedisMode.ForModel).AddRedisServer("redis").WithTls().WithUser("api", "+ping");
        Allocate(redis.Resource);

        var properties = await ReadAsync(redis.AsUser("api").Resource);

        Assert.Equal($"rediss://api:{Uri.EscapeDataString(properties["Password"]!)}@127.0.0.1:7001", properties["Uri"]);
    }

    [Fact]
    public async Task Deployment_with_Sentinels_has_their_addresses_and_its_name_but_no_fixed_host()
    {
        var redis = OwnModel.Create(RedisMode.ForModel).AddRedisSentinel("redis").WithReplicas(2).WithSentinels(3).Resource;
        Allocate(redis);

        var properties = await ReadAsync(redis);

        Assert.Equal("127.0.0.1:7004,127.0.0.1:7005,127.0.0.1:7006", properties["Sentinels"]);
        Assert.Equal(redis.Options.ServiceName, properties["ServiceName"]);
        Assert.DoesNotContain("Uri", properties.Keys);
    }

    private static void Allocate(RedisDeploymentResource redis)
    {
        foreach (var (index, node) in redis.Nodes.Index())
        {
            var endpoint = node.Annotations.OfType<EndpointAnnotation>().Single();
            endpoint.AllocatedEndpoint = new AllocatedEndpoint(endpoint, "localhost", 7001 + index);
        }
    }

    private static async Task<Dictionary<string, string?>> ReadAsync(IResourceWithConnectionString resource)
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        Dictionary<string, string?> values = [];

        // The map is known only after the containers have started.
        foreach (var (name, value) in resource.GetConnectionProperties().Where(property => property.Key != "EndpointMap"))
        {
            values[name] = await value.GetValueAsync(bound.Token);
        }

        return values;
    }
}
