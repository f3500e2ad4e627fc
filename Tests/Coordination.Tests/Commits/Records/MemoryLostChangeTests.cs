using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Commits.Records;

[Trait("Speed", "Fast")]
public sealed class MemoryLostChangeTests : LostChangeCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
