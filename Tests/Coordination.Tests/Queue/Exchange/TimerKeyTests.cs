using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

[Trait("Speed", "Fast")]
public sealed class TimerKeyTests : TestHosts
{
    private static readonly TimeSpan s_delay = TimeSpan.FromHours(1);

    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Each_kind_of_id_names_the_same_timer_as_its_text()
    {
        await StartHandlerAsync();
        var guid = Guid.NewGuid();
        var dueAt = Get<TimeProvider>().GetUtcNow() + s_delay;

        await Store.WriteAsync(tx =>
        {
            tx.Schedule(new Credited("replaced"), s_delay, key: 7);
            tx.Schedule(new Credited("replacement"), dueAt, key: new OrderId(7));
            tx.Schedule(new Credited("cancelled by text"), s_delay, key: guid);
            tx.CancelScheduled<Credited>($"{guid}");
            tx.Schedule(new Credited("cancelled by number"), s_delay, key: "8");
            tx.CancelScheduled<Credited>(8L);
            tx.Schedule(new Credited("without a key"), s_delay, key: null);
        });
        await _redis.AdvanceAsync(s_delay);

        Assert.Equal(["replacement", "without a key"], Deliveries.Select(delivery => delivery.Event.AccountId).Distinct().Order());
    }

    [Fact]
    public async Task Typed_id_that_is_null_is_refused()
    {
        await StartAsync();

        await Assert.ThrowsAsync<ArgumentNullException>(
            () => Store.WriteAsync(tx => tx.Schedule(new Credited("ann"), s_delay, key: (OrderId)null!)));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private sealed record OrderId(int Value) : ITypedId<int>;
}
