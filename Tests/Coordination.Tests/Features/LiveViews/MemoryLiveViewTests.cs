using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.LiveViews;

[Trait("Speed", "Fast")]
public sealed class MemoryLiveViewTests : LiveViewCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    [Fact]
    public async Task New_watcher_and_other_keys_repeat_no_value()
    {
        await StartAsync(redis => redis.AddLiveView<AccountChanged, long>(changed => changed.Id, Watcher.ReadBalanceAsync));
        await using var first = new Watcher(Get<ILiveView<long>>(), "ann");
        await first.UntilAsync(0);

        await Watcher.SetAsync(Store, "bob", 9);
        await using var second = new Watcher(Get<ILiveView<long>>(), "ann");
        await second.UntilAsync(0);
        await Watcher.SetAsync(Store, "ann", 1);

        await first.UntilAsync(1);
        Assert.Equal([0, 1], first.Values);
    }
}
