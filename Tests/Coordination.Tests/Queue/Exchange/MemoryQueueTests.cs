using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class MemoryQueueTests : QueueCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
