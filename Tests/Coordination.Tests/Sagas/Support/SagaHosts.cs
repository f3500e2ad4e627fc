using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

/// <summary>The state of a saga. It lists the steps that have succeeded.</summary>
[RedisName("trip")]
public sealed record Trip(string Done = "")
{
    public Trip After(string step) => new($"{Done} {step}".Trim());
}

[RedisName("approved")]
public sealed record Approved(string By);

/// <summary>Runs a saga whose steps note their calls, and do what the test says.</summary>
public abstract class SagaHosts : TestHosts
{
    protected const string Id = "acme/1";

    protected string Name { get; } = $"trip-{Guid.NewGuid():N}";

    protected ConcurrentQueue<(string Name, StepContext Context)> Calls { get; } = [];

    /// <summary>Gets what a call such as "hotel" or "undo hotel" does. All other calls succeed.</summary>
    protected ConcurrentDictionary<string, Func<Call, Task<Next<Trip>>>> On { get; } = [];

    /// <summary>Gets or sets the middleware of the hosts that start from now on; null for none.</summary>
    protected Func<WorkContext, Func<Task>, Task>? Middleware { get; set; }

    protected string CallNames => string.Join(", ", Calls.Select(call => call.Name));

    /// <summary>Gets the host that started last.</summary>
    protected IHost Latest { get; private set; } = null!;

    protected ISagas Trips => Latest.Services.GetRequiredService<ISagas>();

    /// <summary>Starts a host. A step whose name begins with "wait" waits for an approval, and "mail" has no undo.</summary>
    /// <remarks>"charge" is a pivot with an undo, and "ship" is one without. "timeout" waits for 50 ms, and continues.</remarks>
    protected async Task<IHost> DeployAsync(
        string steps,
        Action<StepOptions>? options = null,
        Action<SagaBuilder<Trip>>? more = null,
        Action<RecordBuilder<Trip>>? record = null)
    {
        Latest = await StartAsync(redis =>
        {
            redis.AddSaga<Trip>(Declare)
                .Partition("tenants", 3).Record(record).Record<Account>(account => account.Name($"{Name}-account"));
            if (Middleware is not null)
            {
                redis.AddMiddleware<TestMiddleware>();
            }
        });
        return Latest;

        void Declare(SagaBuilder<Trip> trip)
        {
            trip.Name(Name).Group(group => group.RetryDelay = TimeSpan.FromMilliseconds(5));
            foreach (var step in steps.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            {
                _ = step switch
                {
                    "mail" => trip.Step<StepWithoutUndo>(step, Configure),
                    "ship" => trip.Step<StepWithoutUndo>(step, ConfigurePivot),
                    "charge" => trip.Step<StepWithUndo>(step, ConfigurePivot),
                    "wait" or "wait2" => trip.WaitFor<Approved>(step, TimeSpan.FromDays(2), (state, signal) => state.After(signal.By)),
                    "timeout" => trip.WaitFor<Approved>(step, TimeSpan.FromMilliseconds(50), onTimeout: state => state),
                    _ => trip.Step<StepWithUndo>(step, Configure),
                };
            }
            more?.Invoke(trip);
        }

        void ConfigurePivot(StepOptions step)
        {
            Configure(step);
            step.IsPivot = true;
        }

        void Configure(StepOptions step)
        {
            step.MaxAttempts = 2;
            step.MaxUndoAttempts = 2;
            step.RetryDelay = TimeSpan.FromMilliseconds(1);
            step.MaxRetryDelay = TimeSpan.FromDays(1);
            options?.Invoke(step);
        }
    }

    protected void Returns(string call, Func<Call, Next<Trip>> result) => On[call] = made => Task.FromResult(result(made));

    protected void Throws(string call) => On[call] = _ => throw new IOException("No reply.");

    protected Task WriteAsync(Action<IRedisTransaction> write) => Latest.Services.GetRequiredService<IRedisStore>().WriteAsync(write);

    protected Task BeginAsync(string id = Id) => WriteAsync(tx => tx.Start(id, new Trip()));

    protected Task ApproveAsync(string by = "ann", string? signalId = null)
        => WriteAsync(tx => tx.Signal<Trip>(Id, new Approved(by), signalId));

    protected Task CancelAsync() => WriteAsync(tx => tx.Cancel<Trip>(Id, "No longer needed."));

    protected Task<SagaInfo<Trip>> UntilAsync(SagaStatus status, string id = Id) => UntilAsync(trip => trip.Status == status, id);

    protected async Task<SagaInfo<Trip>> UntilAsync(Func<SagaInfo, bool> condition, string id = Id)
    {
        using var timeout = new CancellationTokenSource(Eventually.DefaultBound);
        return await Trips.WatchAsync<Trip>(id, timeout.Token).FirstAsync(trip => condition(trip));
    }

    protected async Task<string> ProblemsAsync()
    {
        var report = await Latest.Services.GetRequiredService<HealthCheckService>()
            .CheckHealthAsync(check => check.Name is "sagas" or "consumers");
        return string.Concat(report.Entries.Values.Select(entry => entry.Data.Findings()));
    }

    public sealed record Call(Trip Trip, StepContext Context, CancellationToken Token);

    public sealed class TestMiddleware(TestHosts hosts) : IWorkMiddleware
    {
        public Task InvokeAsync(WorkContext context, Func<Task> next) => ((SagaHosts)hosts).Middleware!(context, next);
    }

    public class StepWithoutUndo(TestHosts hosts) : IStep<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            var test = (SagaHosts)hosts;
            var name = context.UndoReason is null ? context.Step : $"undo {context.Step}";
            test.Calls.Enqueue((name, context));
            var call = new Call(state.After(name), context, cancellationToken);
            return test.On.TryGetValue(name, out var behaviour) ? await behaviour(call) : call.Trip;
        }
    }

    public sealed class StepWithUndo(TestHosts hosts) : StepWithoutUndo(hosts), IUndo<Trip>
    {
        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => RunAsync(state, context, cancellationToken);
    }
}
