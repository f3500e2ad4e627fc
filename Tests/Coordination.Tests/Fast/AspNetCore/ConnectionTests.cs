using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.Fast.AspNetCore;

/// <summary>Tests the connection that <c>AddRedisCoordination</c> creates: its address, when it connects, and its health check.</summary>
public sealed class ConnectionTests(RedisFixture redis) : ConnectionTestBase, IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(null)]
    [InlineData(" ")]
    public async Task Missing_connection_string_is_named_in_the_error(string? connectionString)
    {
        var e = await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync("cache", ("ConnectionStrings:cache", connectionString)));

        Assert.Contains("ConnectionStrings:cache", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Malformed_connection_string_fails_startup()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost,noSuchOption=1"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        await Assert.ThrowsAsync<ArgumentException>(() => host.StartAsync());
    }

    [Fact]
    public void Durable_write_timeout_is_configurable()
    {
        var builder = Builder(("ConnectionStrings:redis", redis.ConnectionString), ("Redis:DurableWriter:AcknowledgeTimeout", "00:00:07"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        Assert.Equal(TimeSpan.FromSeconds(7), host.Services.GetRequiredService<IOptions<DurableWriterOptions>>().Value.AcknowledgeTimeout);
    }

    [Fact]
    public async Task Connection_is_named_after_the_application_and_is_open_after_host_startup()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.True(deployment.Connection.IsConnected);
        Assert.Equal("Client-Tests", deployment.Connection.ClientName);
        await host.StopAsync();
    }

    [Fact]
    public async Task Reachable_single_server_is_healthy()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var entry = await CheckAsync(host);

        Assert.Equal(HealthStatus.Healthy, entry.Status);
        Assert.Equal("master", entry.Data["role"]);
        Assert.Contains("ready", entry.Tags);
        await host.StopAsync();
    }

    [Fact]
    public async Task Endpoint_map_redirects_the_connection_to_another_address()
    {
        // This address is reserved for documentation, so no server responds there.
        const string Inside = "192.0.2.1:6379";
        using var host = await StartAsync(
            "orders-redis", ("ConnectionStrings:orders-redis", Inside),
            ("ORDERS_REDIS_ENDPOINTMAP", $"{Inside}={redis.ConnectionString.Split(',')[0]}"));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.True(await PingAsync(deployment) > TimeSpan.Zero);
        Assert.Equal(Inside, deployment.Connection.GetEndPoints().Single().ToString());
        await host.StopAsync();
    }

    [Fact]
    public async Task Malformed_endpoint_map_is_rejected_and_the_error_names_the_entry()
    {
        var e = await Assert.ThrowsAsync<FormatException>(
            () => StartAsync(("ConnectionStrings:redis", "localhost"), ("REDIS_ENDPOINTMAP", "192.0.2.1:6379=127.0.0.1")));

        Assert.Contains("192.0.2.1:6379=127.0.0.1", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Startup_fails_when_a_region_is_configured_but_not_registered()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost"), ("Regions:Name", "north"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        var e = Assert.Throws<InvalidOperationException>(host.Services.GetRequiredService<RedisDeployment>);

        Assert.Contains("Call builder.AddRedisRegion()", e.Message, StringComparison.Ordinal);
    }
}
