using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests.Full;

public sealed class RedisQueueTests(RedisFixture redis) : QueueCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
