using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Processes;

public sealed class MemoryProcessTests : ProcessCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
