using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Commits.Serialization;

[Trait("Speed", "Fast")]
public sealed class MemoryUnionStoreTests : UnionStoreCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }
}
