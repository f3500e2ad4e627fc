using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Commits.Records;

[Trait("Speed", "Fast")]
public sealed class MemoryRangeTests : RangeCases
{
    private readonly FakeTimeProvider _clock = new();
    private readonly InMemoryRedis _redis;

    public MemoryRangeTests() => _redis = new InMemoryRedis(_clock);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task SoonAsync(Func<Task> assertions)
    {
        _clock.Advance(TimeSpan.FromSeconds(1));
        return assertions();
    }
}
