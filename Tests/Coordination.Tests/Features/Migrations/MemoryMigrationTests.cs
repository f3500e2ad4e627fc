using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

[Trait("Speed", "Fast")]
public sealed class MemoryMigrationTests : MigrationCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(IHost host, Func<Task> assertions)
    {
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }
}
