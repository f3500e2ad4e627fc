using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

[Trait("Speed", "Fast")]
public sealed class MemoryTwoServicesTests : TwoServicesCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void UseDeployment(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task PassAsync(TimeSpan time) => _redis.AdvanceAsync(time);
}
