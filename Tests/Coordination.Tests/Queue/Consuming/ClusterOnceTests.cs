using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class ClusterOnceTests(ClusterFixture redis) : OnceCases, IClassFixture<ClusterFixture>
{
    protected override void Connect(WebApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task LetTimePassAsync() => Task.CompletedTask;
}
