using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class RedisOnceTests(RedisFixture redis) : OnceCases, IClassFixture<RedisFixture>
{
    protected override void Connect(WebApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task LetTimePassAsync() => Task.CompletedTask;
}
