using System.Diagnostics;
using AspireRedis.Coordination;
using Npgsql;
using Wolverine;
using Wolverine.RDBMS;

namespace SqlShop;

/// <summary>Both sides of the suite <c>sagas</c>. A caller starts a trip, and three steps each change its state.</summary>
internal static class Sagas
{
    public const int Steps = 3;

    private const int Workers = 32;
    private const string Unhandled = "select count(*) from wolverine_sagas.wolverine_incoming_envelopes where status <> 'Handled'";

    private static int s_lastSteps;

    public static void ConfigureWolverine(WolverineOptions options, IConfiguration settings)
    {
        // This is Wolverine's shortest durable path: a local queue, and its own table of sagas without EF Core.
        options.PublishMessage<RunTripStep>().ToLocalQueue("trips").MaximumParallelMessages(Workers);
        options.AddSagaType<TripSaga>("trips");
        options.Discovery.IncludeType<TripSaga>();
    }

    public static void MapWolverine(WebApplication app) => Map(
        app,
        (services, id) => services.GetRequiredService<IMessageBus>().InvokeAsync(new StartTrip(id)),
        async () => (await app.Services.GetRequiredService<NpgsqlDataSource>().QueryAsync(row => row.GetInt64(0), Unhandled))[0] == 0);

    public static void ConfigureRedis(IServiceCollection services) => services.AddRedisCoordinationCore()
        .Configure(options => options.ApplicationName = "SqlShop")
        .AddSaga<Trip>(trip => trip
            .Group(group => group.MaxConcurrency = Workers)
            .Step<TripStep>("flight")
            .Step<TripStep>("hotel")
            .Step<TripStep>("payment"));

    public static void MapRedis(WebApplication app) => Map(
        app,
        (services, id) => services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start($"{id}", new Trip(0))),
        async () => (await app.Services.GetRequiredService<ISagas>().ListAsync<Trip>(SagaStatus.Running)).Items.Count == 0);

    /// <summary>Returns the number of finished steps after one more.</summary>
    public static int RunStep(int done)
    {
        if (done + 1 == Steps)
        {
            Interlocked.Increment(ref s_lastSteps);
        }
        return done + 1;
    }

    /// <summary>Adds the endpoint that runs a round. It returns the trips per second, until the last step is committed.</summary>
    private static void Map(WebApplication app, Func<IServiceProvider, Guid, Task> startAsync, Func<Task<bool>> isIdleAsync)
        => app.MapPost("/rounds", async (int callers, int trips, CancellationToken cancellationToken) =>
        {
            s_lastSteps = 0;
            var clock = Stopwatch.StartNew();
            var parallel = new ParallelOptions { MaxDegreeOfParallelism = callers, CancellationToken = cancellationToken };
            await Parallel.ForAsync(0, trips, parallel, async (_, _) =>
            {
                await using var scope = app.Services.CreateAsyncScope();
                await startAsync(scope.ServiceProvider, Guid.CreateVersion7());
            });
            while (Volatile.Read(ref s_lastSteps) < trips || !await isIdleAsync())
            {
                await Task.Delay(10, cancellationToken);
            }
            return s_lastSteps == trips ? trips / clock.Elapsed.TotalSeconds : throw new InvalidOperationException("A step was repeated.");
        });

    [RedisName("trip")]
    private sealed record Trip(int Done);

    private sealed class TripStep : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => Task.FromResult(Next.Continue(new Trip(RunStep(state.Done))));
    }
}

public sealed record StartTrip(Guid Id);

public sealed record RunTripStep(Guid Id);

public sealed class TripSaga : Saga
{
    public Guid Id { get; set; }

    public int Done { get; set; }

    public static (TripSaga, RunTripStep) Start(StartTrip start) => (new TripSaga { Id = start.Id }, new RunTripStep(start.Id));

    public RunTripStep? Handle(RunTripStep step)
    {
        Done = Sagas.RunStep(Done);
        return Done < Sagas.Steps ? new RunTripStep(step.Id) : null;
    }
}
