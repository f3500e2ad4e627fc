using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

[Trait("Speed", "Fast")]
public sealed class MemoryInputLimitTests : InputLimitCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.WaitUntilIdleAsync();
        await assertions();
    }
}
