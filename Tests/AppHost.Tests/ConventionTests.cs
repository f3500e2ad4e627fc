using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests what users of other Aspire integrations expect.</summary>
public sealed class ConventionTests
{
    [Fact]
    public void Single_server_is_one_node_with_an_append_only_file()
    {
        var redis = OwnModel.Create(RedisMode.ForModel).AddRedisServer("cache").Resource;

        Assert.Equal("cache-1", Assert.Single(redis.Nodes).Name);
        Assert.Equal(RedisPersistence.AofAlways, redis.Options.Persistence);
        Assert.Equal(
            "{cache-1.bindings.tcp.host}:{cache-1.bindings.tcp.port},password={cache-password.value}",
            redis.ConnectionStringExpression.ValueExpression);
    }

    [Fact]
    public async Task Publishing_the_AppHost_turns_Redis_resources_into_connection_strings()
    {
        using var directory = new TemporaryDirectory();
        var builder = DistributedApplication.CreateBuilder(new DistributedApplicationOptions
        {
            AssemblyName = "AppHost",
            Args = ["--operation", "publish", "--publisher", "manifest", "--output-path", directory.Path],
        });
        var redis = builder.AddRedisSentinel("redis").WithTls().WithUser("api", "+get").WithDataVolume();
        var cluster = builder.AddRedisCluster("cluster").WithDataVolume();
        var locks = builder.AddRedlockNodes("locks");
        var single = builder.AddRedisServer("single");
        builder.AddContainer("one", "image").WithReference(redis).WithReference(cluster).WithReference(locks).WithReference(single)
            .WaitFor(redis);
        builder.AddContainer("two", "image").WithReference(redis.AsUser("api"));
        builder.AddContainer("three", "image").WithReference(redis.AsUser("api"));

        await using var app = builder.Build();
        await app.RunAsync();

        using var manifest = JsonDocument.Parse(await File.ReadAllTextAsync(Directory.GetFiles(directory.Path, "*.json").Single()));
        var resources = manifest.RootElement.GetProperty("resources");
        var parameters = resources.EnumerateObject().Where(r => r.Value.GetProperty("type").GetString() == "parameter.v0");
        Assert.Equal(["cluster", "locks", "redis", "redis-api", "single"], parameters.Select(r => r.Name).Order());
        Assert.Equal(8, resources.EnumerateObject().Count());
        Assert.Equal(
            ["{redis.connectionString}", "{cluster.connectionString}", "{locks.connectionString}", "{single.connectionString}"],
            EnvironmentOf("one").Select(variable => variable.Value.GetString()));
        var variable = Assert.Single(EnvironmentOf("two"));
        Assert.Equal("ConnectionStrings__redis", variable.Name);
        Assert.Equal("{redis-api.connectionString}", variable.Value.GetString());

        List<JsonProperty> EnvironmentOf(string name) => [.. resources.GetProperty(name).GetProperty("env").EnumerateObject()];
    }

    [Fact]
    public async Task Operator_page_gets_a_link_on_the_dashboard()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var api = builder.AddContainer("api", "image").WithHttpEndpoint(targetPort: 80).WithOperatorPage("admin").Resource;
        var context = new ResourceUrlsCallbackContext(builder.ExecutionContext, api);

        foreach (var annotation in api.Annotations.OfType<ResourceUrlsCallbackAnnotation>())
        {
            await annotation.Callback(context);
        }

        var link = Assert.Single(context.Urls);
        Assert.Equal("/admin/", link.Url);
        Assert.Equal("http", link.Endpoint?.EndpointName);
    }
}
