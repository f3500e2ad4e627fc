using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;

namespace AspireRedis.Testing.Tests.Full;

public sealed class ClusterOnceTests(ClusterFixture redis) : OnceCases, IClassFixture<ClusterFixture>
{
    protected override void Connect(WebApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task LetTimePassAsync() => Task.CompletedTask;
}
