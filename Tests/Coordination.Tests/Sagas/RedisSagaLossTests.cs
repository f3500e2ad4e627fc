using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Sagas;

public sealed class RedisSagaLossTests(RedisFixture redis) : SagaLossCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
