using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Projections;

[Trait("Speed", "Fast")]
public sealed class MemoryProjectionTests : ProjectionCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.WaitUntilIdleAsync();
        await assertions();
    }

    protected override Task PassAsync(TimeSpan period) => _redis.AdvanceAsync(period);

    protected override Task ExpireDeletedHistoriesAsync() => _redis.AdvanceAsync(TimeSpan.FromHours(1));

    protected override async Task<IReadOnlyList<string>> FindKeysAsync(string version)
    {
        var layout = new PartitionLayout(version, partitions: null);
        var page = await ((RedisStore)Store).Storage.ScanAsync(layout, cursor: null, count: 100, default);
        return page.Items;
    }
}
