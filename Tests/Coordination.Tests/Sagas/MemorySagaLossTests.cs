using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Sagas;

public sealed class MemorySagaLossTests : SagaLossCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
