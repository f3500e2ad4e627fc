using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

public sealed class RedisReleaseTests(RedisFixture redis) : ReleaseCases(seeds: 8), IClassFixture<RedisFixture>
{
    protected override async Task<Action<HostApplicationBuilder>> CreateDeploymentAsync()
    {
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.AllowAdmin = true;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        await connection.GetServers()[0].FlushAllDatabasesAsync();
        return builder => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
    }
}
