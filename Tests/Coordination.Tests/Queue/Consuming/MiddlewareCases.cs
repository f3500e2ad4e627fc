using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Checks middleware, header sources and baggage.</summary>
public abstract class MiddlewareCases : TestHosts
{
    private static readonly AsyncLocal<string?> s_tenant = new();
    private static readonly TimeSpan s_instant = TimeSpan.FromMilliseconds(1);

    private readonly string _name = $"work-{Guid.NewGuid():N}";
    private readonly ConcurrentQueue<string> _created = [];
    private Func<WorkContext, Func<Task>, Task> _around = (_, next) => next();
    private Action<StepContext> _onStep = _ => { };

    [Fact]
    public async Task Middleware_runs_in_order_before_the_handler_is_created_and_sees_its_exception()
    {
        OnEvent = (_, _, _) => throw new IOException("broken");
        _around = async (context, next) =>
        {
            var failure = await Record.ExceptionAsync(next);
            Notes.Enqueue($"{context.Kind} {context.Name} {context.Id} {s_tenant.Value} {failure?.Message}");
            if (failure is not null)
            {
                throw new PermanentFailureException("replaced");
            }
        };
        await DeployHandlerAsync();

        s_tenant.Value = "north";
        await Events.PublishAsync(new Credited("ann"), new() { EventId = "7" });

        await UntilNotesAsync("Event g 7 north broken", "GiveUp g 7 north ");
        Assert.Equal(["Event north", "GiveUp north"], _created);
    }

    [Fact]
    public async Task Middleware_cannot_hide_a_failed_commit()
    {
        _around = (_, next) => Record.ExceptionAsync(next).AsTask();
        OnEvent = (_, context, token) => context.CommitAsync(
            tx => context.DeliveryCount == 1 ? throw new IOException() : CreditAsync(tx, _name), token);
        await DeployHandlerAsync();

        await Events.PublishAsync(new Credited("ann"));

        await Eventually.TrueAsync(async () => await BalanceAsync(_name) == 1, "the retry has committed");
    }

    [Fact]
    public async Task Middleware_cannot_run_the_work_twice()
    {
        _around = async (_, next) =>
        {
            await next();
            Notes.Enqueue($"{await Record.ExceptionAsync(next) is InvalidOperationException}");
        };
        await DeployHandlerAsync();

        await Events.PublishAsync(new Credited("ann"));

        await UntilNotesAsync("True");
        Assert.Single(_created);
    }

    [Fact]
    public async Task Job_has_middleware_but_not_the_tenant_that_has_started_it()
    {
        s_tenant.Value = "north";
        await DeployAsync(redis => redis.AddRecurringJob<Work>(_name, "0 0 29 2 *"));

        await Eventually.TrueAsync(() => Get<IRecurringJobs>().RunNowAsync(_name), "the job is known");

        await UntilNotesAsync("job");
        Assert.Equal(["Job "], _created);
    }

    [Fact]
    public async Task Batch_has_only_events_with_the_headers_that_the_middleware_sees()
    {
        await DeployAsync(redis => redis.AddBatchHandler<Credited, Work>("g", group => group.MaxConcurrency = 1));

        await Store.WriteAsync(tx =>
        {
            foreach (var tenant in new[] { "a", "a", "b", null, "a" })
            {
                s_tenant.Value = tenant;
                tx.Publish(new Credited(tenant ?? "none"));
            }
        });

        await UntilNotesAsync("a: a a", "b: b", ": none", "a: a");
    }

    [Fact]
    public async Task Contending_transactions_keep_the_headers_of_their_callers()
    {
        await DeployAsync(redis => redis.AddHandler<Credited, Handler>("g"));

        await Task.WhenAll(Enumerable.Range(0, 20).Select(async number =>
        {
            s_tenant.Value = $"{number}";
            await Store.TransactAsync(async tx =>
            {
                await CreditAsync(tx, _name);
                tx.Publish(new Credited($"{number}"));
                tx.Schedule(new Credited($"{number}"), s_instant);
                tx.Publish(new Credited("passed"), new Dictionary<string, string> { ["tenant"] = "passed" });
            });
        }));

        await Eventually.TrueAsync(() => Deliveries.Count == 60, "all events have arrived");
        Assert.All(Deliveries, delivery => Assert.Equal(delivery.Event.AccountId, delivery.Context.Headers["tenant"]));
    }

    [Fact]
    public async Task Saga_keeps_the_headers_of_its_start_after_a_signal_and_in_its_undo()
    {
        _onStep = context => Notes.Enqueue(context.Headers["tenant"]);
        await DeploySagaAsync(saga => saga
            .Step<Work>("first")
            .WaitFor<Audited>("wait", TimeSpan.FromHours(1))
            .Step<Refusal>("last")
            .OnEnd((tx, _) => tx.Publish(new Credited("ended"))));

        s_tenant.Value = "north";
        await Store.WriteAsync(tx => tx.Start(_name, new Trip()));
        s_tenant.Value = "south";
        await Store.WriteAsync(tx => tx.Signal<Trip>(_name, new Audited("go")));

        await Eventually.TrueAsync(() => Deliveries.Count == 2, "the last step and the end have published");
        Assert.Equal(["Step north", "Undo north"], _created);
        Assert.Equal(["north"], Notes);
        Assert.All(Deliveries, delivery => Assert.Equal("north", delivery.Context.Headers["tenant"]));
    }

    [Fact]
    public async Task Middleware_cannot_hide_the_failure_of_a_step()
    {
        _around = (_, next) => Record.ExceptionAsync(next).AsTask();
        _onStep = _ => throw new PermanentFailureException("Sold out.");

        var saga = await RunOneStepAsync(SagaStatus.Undone);

        Assert.Contains("Sold out.", saga.UndoReason);
    }

    [Fact]
    public async Task Middleware_cannot_skip_a_step()
    {
        _around = (_, _) => Task.CompletedTask;

        var saga = await RunOneStepAsync(SagaStatus.Stuck);

        Assert.Contains("without calling next", saga.Error);
    }

    [Fact]
    public async Task Step_is_neither_repeated_nor_undone_if_middleware_throws_after_its_commit()
    {
        _around = async (_, next) =>
        {
            await next();
            throw new PermanentFailureException("Too late.");
        };

        await RunOneStepAsync(SagaStatus.Completed);

        Assert.Single(_created);
    }

    [Fact]
    public async Task Refusal_by_middleware_is_not_the_answer_of_a_pivot()
    {
        _around = (_, _) => throw new PermanentFailureException("The tenant is locked.");
        await DeploySagaAsync(saga => saga.Step<Shipment>("ship", step => (step.IsPivot, step.MaxAttempts) = (true, 1)));

        await Store.WriteAsync(tx => tx.Start(_name, new Trip()));

        Assert.Null((await UntilAsync(SagaStatus.Stuck)).UndoReason);
    }

    [Fact]
    public async Task Small_baggage_passes_through_an_event_and_a_timer_to_a_step()
    {
        const string Value = "a, b=ü 100%";
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == CoordinationDiagnostics.Name,
            Sample = (ref _) => ActivitySamplingResult.AllData,
        };
        ActivitySource.AddActivityListener(listener);
        _onStep = _ => Notes.Enqueue(string.Join('|', Activity.Current!.Baggage.Select(item => $"{item.Key}: {item.Value}")));
        OnEvent = (message, context, token) => message.AccountId == "event"
            ? context.CommitAsync(tx => tx.Schedule(new Credited("timer"), s_instant), token)
            : context.CommitAsync(tx => tx.Start(_name, new Trip()), token);
        await DeployAsync(redis => redis
            .Configure(options => options.BaggageKeys.UnionWith(["small", "large"]))
            .AddHandler<Credited, Handler>("g")
            .AddSaga<Trip>(saga => saga.Name(_name).Step<Work>("only")));

        using var request = new Activity("request").AddBaggage("small", Value).AddBaggage("large", new string('x', 600)).Start();
        request.AddBaggage("unlisted", "ann");
        await Events.PublishAsync(new Credited("event"));

        await UntilNotesAsync($"small: {Value}");
    }

    private Task<IHost> DeployAsync(Action<RedisCoordinationBuilder> configure) => StartAsync(redis =>
    {
        redis.Services.AddSingleton(this);
        redis.ConfigureEvent<Credited>(options => options.Stream = $"events:{_name}");
        redis.AddHeaderSource<TenantHeader>().AddMiddleware<Outer>().AddMiddleware<Inner>().AddMiddleware<Inner>();
        configure(redis);
    });

    private Task<IHost> DeployHandlerAsync()
        => DeployAsync(redis => redis.AddHandler<Credited, Work>("g", group => group.RetryDelay = s_instant));

    private Task<IHost> DeploySagaAsync(Action<SagaBuilder<Trip>> define)
        => DeployAsync(redis => redis.AddHandler<Credited, Handler>("g").AddSaga<Trip>(saga => define(saga.Name(_name))));

    private async Task<SagaInfo> RunOneStepAsync(SagaStatus expected)
    {
        await DeploySagaAsync(saga => saga.Step<Work>("only"));
        await Store.WriteAsync(tx => tx.Start(_name, new Trip()));
        return await UntilAsync(expected);
    }

    private async Task<SagaInfo> UntilAsync(SagaStatus status)
    {
        var sagas = Get<ISagas>();
        await Eventually.HoldsAsync(async () => Assert.Equal(status, (await sagas.GetAsync<Trip>(_name))?.Status), $"it is {status}");
        return (await sagas.GetAsync<Trip>(_name))!;
    }

    private async Task UntilNotesAsync(params string[] expected)
    {
        await Eventually.TrueAsync(() => Notes.Count >= expected.Length, "the work has run");
        Assert.Equal(expected, Notes);
    }

    private sealed record Trip(string City = "Oslo");

    private sealed class TenantHeader : IHeaderSource
    {
        public void AddHeaders(IDictionary<string, string> headers)
        {
            if (s_tenant.Value is { } tenant)
            {
                headers["tenant"] = tenant;
            }
        }
    }

    private sealed class Outer : IWorkMiddleware
    {
        public WorkKind? Kind { get; private set; }

        // It is not async and never resets the tenant, so only the library keeps the tenant from reaching later work.
        public Task InvokeAsync(WorkContext context, Func<Task> next)
        {
            Kind = context.Kind;
            s_tenant.Value ??= context.Headers.GetValueOrDefault("tenant");
            return next();
        }
    }

    private sealed class Inner(MiddlewareCases test) : IWorkMiddleware
    {
        public Task InvokeAsync(WorkContext context, Func<Task> next) => test._around(context, next);
    }

    private sealed class Shipment : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => Task.FromResult(Next.Continue(state));
    }

    private sealed class Refusal : ITransactionalStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, IRedisTransaction tx, StepContext context)
        {
            tx.Publish(new Credited("refused"));
            return Task.FromResult<Next<Trip>>(Next.Fail("Refused."));
        }
    }

    private sealed class Work
        : IEventHandler<Credited>, IGiveUpHandler<Credited>, IBatchHandler<Credited>, IRecurringJob, IStep<Trip>, IUndo<Trip>
    {
        private readonly MiddlewareCases _test;

        public Work(MiddlewareCases test, Outer middleware)
        {
            _test = test;
            test._created.Enqueue($"{middleware.Kind} {s_tenant.Value}");
        }

        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
            => _test.OnEvent(message, context, cancellationToken);

        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => Task.CompletedTask;

        public Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken)
        {
            _test.Notes.Enqueue($"{s_tenant.Value}: {string.Join(' ', batch.Events.Select(item => item.Message.AccountId))}");
            return Task.CompletedTask;
        }

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            _test.Notes.Enqueue("job");
            return Task.CompletedTask;
        }

        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            _test._onStep(context);
            return Task.FromResult(Next.Continue(state));
        }

        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}

[Trait("Speed", "Fast")]
public sealed class MemoryMiddlewareTests : MiddlewareCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

public sealed class ClusterMiddlewareTests(ClusterFixture redis) : MiddlewareCases, IClassFixture<ClusterFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
