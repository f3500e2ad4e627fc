using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

public sealed class RedisUnionStoreTests(RedisFixture redis) : UnionStoreCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");
}
