using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

public sealed class RedisReleaseTests(RedisFixture redis) : ReleaseCases(seeds: 8), IClassFixture<RedisFixture>
{
    protected override async Task<Action<HostApplicationBuilder>> CreateDeploymentAsync()
    {
        await redis.FlushAsync();
        return builder => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
    }
}
