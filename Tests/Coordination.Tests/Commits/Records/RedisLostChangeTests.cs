using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

[Trait("Speed", "Fast")]
public sealed class RedisLostChangeTests(RedisFixture redis) : LostChangeCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        await using var client = await TestClient.ConnectAsync($"{redis.ConnectionString},allowAdmin=true");
        await client.Database.ExecuteAsync("FLUSHALL");
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
