using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Processes;

public sealed class MemoryProcessModelTests : ProcessModelCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void ChooseDeployment(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
