using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

[Trait("Speed", "Fast")]
public sealed class MemoryProductionLimitTests : ProductionLimitCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }
}
