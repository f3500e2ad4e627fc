using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class RedisQueueTests(RedisFixture redis) : QueueCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
