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
    public async Task A_missing_connection_string_is_named_in_the_error(string? connectionString)
    {
        var e = await Assert.ThrowsAsync<InvalidOperationException>(
            () => StartAsync("cache", ("ConnectionStrings:cache", connectionString)));

        Assert.Contains("ConnectionStrings:cache", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_connection_string_that_cannot_be_read_ends_the_start()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost,noSuchOption=1"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        await Assert.ThrowsAsync<ArgumentException>(() => host.StartAsync());
    }

    [Fact]
    public void For_how_long_a_durable_write_waits_is_a_setting()
    {
        var builder = Builder(("ConnectionStrings:redis", redis.ConnectionString), ("Redis:DurableWriter:AcknowledgeTimeout", "00:00:07"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        Assert.Equal(TimeSpan.FromSeconds(7), host.Services.GetRequiredService<IOptions<DurableWriterOptions>>().Value.AcknowledgeTimeout);
    }

    [Fact]
    public async Task The_connection_carries_the_name_of_the_application_and_is_there_when_the_host_has_started()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        Assert.True(deployment.Connection.IsConnected);
        Assert.Equal("Client-Tests", deployment.Connection.ClientName);
        await host.StopAsync();
    }

    [Fact]
    public async Task A_single_server_that_answers_is_healthy()
    {
        using var host = await StartAsync(("ConnectionStrings:redis", redis.ConnectionString));

        var entry = await CheckAsync(host);

        Assert.Equal(HealthStatus.Healthy, entry.Status);
        Assert.Equal("master", entry.Data["role"]);
        Assert.Contains("ready", entry.Tags);
        await host.StopAsync();
    }

    [Fact]
    public async Task The_endpoint_map_of_the_connection_says_where_to_connect_instead()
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
    public async Task An_endpoint_map_that_cannot_be_read_is_refused_with_its_entry()
    {
        var e = await Assert.ThrowsAsync<FormatException>(
            () => StartAsync(("ConnectionStrings:redis", "localhost"), ("REDIS_ENDPOINTMAP", "192.0.2.1:6379=127.0.0.1")));

        Assert.Contains("192.0.2.1:6379=127.0.0.1", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Region_that_is_configured_but_not_added_is_refused()
    {
        var builder = Builder(("ConnectionStrings:redis", "localhost"), ("Regions:Name", "north"));
        builder.AddRedisCoordination();
        using var host = builder.Build();

        var e = Assert.Throws<InvalidOperationException>(host.Services.GetRequiredService<RedisDeployment>);

        Assert.Contains("Call builder.AddRedisRegion()", e.Message, StringComparison.Ordinal);
    }
}
