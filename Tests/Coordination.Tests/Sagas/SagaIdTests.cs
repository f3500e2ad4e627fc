using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Sagas;

[Trait("Speed", "Fast")]
public sealed class SagaIdTests : SagaHosts
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    [Fact]
    public async Task Typed_id_selects_the_saga_of_the_value_that_it_wraps()
    {
        await DeployAsync("wait");
        var (approved, cancelled) = (new TripId(1), new TripId(2));

        await Store.WriteAsync(tx => tx.Start(approved, new Trip()));
        Assert.True(await Store.TransactAsync(tx => tx.TryStartAsync(cancelled, new Trip())));
        Assert.False(await Store.TransactAsync(tx => tx.TryStartAsync("1", new Trip())));
        await Store.WriteAsync(tx => tx.Signal<Trip>(approved, new Approved("ann")));
        await Store.WriteAsync(tx => tx.Cancel<Trip>(cancelled, "ill"));

        using var bound = new CancellationTokenSource(Harness.Eventually.DefaultBound);
        Assert.Equal("ann", (await Trips.WatchAsync<Trip>(approved).LastAsync(bound.Token)).State.Done);
        Assert.Equal("ill", (await Trips.WatchAsync<Trip>(cancelled).LastAsync(bound.Token)).UndoReason);
        Assert.Equal("1", (await Trips.GetAsync<Trip>(approved))?.Id);
        Assert.Equal("2", (await Store.TransactAsync(tx => tx.GetSagaAsync<Trip>(cancelled)))?.Id);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private readonly record struct TripId(int Value) : ITypedId<int>;
}
