using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests.Full;

public sealed class MemoryProcessModelTests : ProcessModelCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void ChooseDeployment(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
