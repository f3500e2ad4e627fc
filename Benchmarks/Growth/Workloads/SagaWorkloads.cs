using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

internal static class SagaWorkloads
{
    public static Workload[] All { get; } =
    [
        .. Linear("sagas.run", 45, "sagas", RunAsync, Library),
        .. Linear("sagas.signals", 25, "signals", SignalAsync, Library),
        .. Constant("sagas.list", 65, "sagas", ListAsync, Via.Redis, Via.Memory, Via.Page),
    ];

    private static void Declare(RedisCoordinationBuilder redis) => redis.AddSaga<Trip>(trip => trip
        .WaitFor<Approved>("approval", TimeSpan.FromDays(2))
        .Step<Book>("book"));

    private static async Task RunAsync(Scene scene)
    {
        await scene.StartAsync(Declare);
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(scene.Size, async () =>
        {
            var round = Guid.NewGuid();
            await scene.FillAsync((tx, number) => tx.Start($"{round}-{number}", new Trip(Bookings: 1)));
            await scene.FillAsync((tx, number) => tx.Signal<Trip>($"{round}-{number}", new Approved()));
        }));
    }

    // One saga takes all signals, one after the other.
    private static async Task SignalAsync(Scene scene)
    {
        await scene.StartAsync(Declare);
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(scene.Size, async () =>
        {
            var id = $"{Guid.NewGuid()}";
            await scene.Store.WriteAsync(tx => tx.Start(id, new Trip(Bookings: scene.Size)));
            await scene.FillAsync((tx, number) => tx.Signal<Trip>(id, new Approved(), signalId: $"signal-{number}"));
        }));
    }

    private static async Task ListAsync(Scene scene)
    {
        await scene.StartAsync(Declare);
        await scene.FillAsync((tx, number) => tx.Start($"t{number}", new Trip(Bookings: 1)));
        var groups = scene.Get<IConsumerGroups>();
        await scene.UntilAsync(async () => await groups.DescribeAsync("saga:trip", "saga-trip") is { Lag: 0, Pending: 0 });
        if (scene.Via == Via.Page)
        {
            await scene.MeasurePageAsync("sagas?name=trip&status=waiting");
            return;
        }

        await scene.Meter.RepeatAsync(async () =>
        {
            var page = await scene.Get<ISagas>().ListAsync<Trip>(SagaStatus.Waiting);
            Scene.Check(page.Next is not null);
        });
    }

    [RedisName("trip")]
    private sealed record Trip(int Bookings);

    [RedisName("approved")]
    private sealed record Approved;

    private sealed class Book(Tally tally) : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            tally.Add();
            var rest = new Trip(state.Bookings - 1);
            return Task.FromResult(rest.Bookings == 0 ? Next.Continue(rest) : Next.GoTo("approval", rest));
        }
    }
}
