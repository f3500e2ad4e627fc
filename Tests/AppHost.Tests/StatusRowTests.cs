using System.Text.RegularExpressions;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the rows below a Redis resource, with a service in the test's own process.</summary>
public sealed class StatusRowTests
{
    // Aspire would not accept this name for a resource in the model.
    private const string Packers = "redis-group-packers_v1.2";

    private static readonly FindingLimits s_limits = FindingLimits.OfObservers;

    private static readonly ConsumerGroupStatus s_idle = new(
        "parcels", "packers", Lag: 0, Pending: 0, OldestPendingAge: null, Consumers: 1, DeadLetters: 0, SilentFor: null);

    [Fact]
    public Task Rows_of_a_cluster_show_waiters_groups_and_a_failover() => AssertRowsAsync(
        builder => builder.AddRedisCluster("redis"),
        async app =>
        {
            await RunAsync(app, "redis-shard-2-1", "crash");
            await app.ShowsAsync("redis-failovers", @"failovers 1, last at [\d:]{8}, took [1-9]\d*\.\d s");
        });

    [Fact]
    public Task Rows_of_a_server_show_waiters_groups_and_an_outage() => AssertRowsAsync(
        builder => builder.AddRedisServer("redis"),
        async app =>
        {
            var switchover = await app.ResourceCommands.ExecuteCommandAsync("redis", "switchover");
            Assert.Contains("needs replicas", switchover.Message, StringComparison.Ordinal);

            await RunAsync(app, "redis-1", "freeze");
            await app.ShowsAsync("redis-locks", @"Unavailable \| Redis does not answer");
            await app.ShowsAsync(Packers, "Unavailable");
            await RunAsync(app, "redis-1", "unfreeze");
            await app.ShowsAsync("redis-failovers", @"Healthy \| failovers 0");
        });

    [Fact]
    public async Task Command_of_a_row_fails_in_a_region_without_a_write_permit()
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var builder = OwnModel.Create(RedisMode.Executable);
        builder.AddRedisSentinel("redis").WithReplicas(0).WithSentinels(1).WithStandbyRegion("eu", builder.AddRedlockNodes("witnesses", 3));
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);

        // No agent grants a write permit. The service can still create its groups, because it has no write guard.
        using var service = await CreateServiceAsync(app, bound.Token);
        await service.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceAsync(Packers, KnownResourceStates.Running, bound.Token);

        var result = await app.ResourceCommands.ExecuteCommandAsync(Packers, "pause", bound.Token);

        Assert.Contains("Region 'home' does not accept writes", result.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(await service.Services.GetRequiredService<IConsumerGroups>().ListAsync(), group => group.IsPaused);
        await service.StopAsync();
        await app.StopAsync();
    }

    internal static async Task AssertRowsAsync(
        Action<IDistributedApplicationBuilder> addRedis,
        Func<DistributedApplication, Task> checkMoreAsync)
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var builder = OwnModel.Create(RedisMode.Available);
        addRedis(builder);
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);
        var redis = await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);
        using var service = await CreateServiceAsync(app, bound.Token);
        await service.StartAsync(bound.Token);
        await app.ShowsAsync(Packers, $@"^{redis.ResourceId} \| Healthy \| lag 0, pending 0 \|");

        await AssertWaitersAsync(app, service.Services.GetRequiredService<ILeaseProvider>());

        await RunAsync(app, Packers, "pause");
        var publisher = service.Services.GetRequiredService<IEventPublisher>();
        await publisher.PublishAsync(new Parcel("1"));
        await publisher.PublishAsync(new Parcel("2"));
        var paused = TitleOf(GroupFindings.Of(s_idle with { IsPaused = true }, s_limits));
        await app.ShowsAsync(Packers, $@"Unhealthy {paused} \| lag 2, pending 0");
        await RunAsync(app, Packers, "resume");
        var dead = TitleOf(StreamFindings.OfDeadLetters(s_idle.Stream, count: 2, s_limits));
        await app.ShowsAsync(Packers, $@"{dead} \| dead letters 2, lag 0 \(peak 2\)");
        await app.ShowsAsync("redis-group-counters", @"Healthy \| lag 0");
        await service.Services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start("1", new Shipment("Oslo")));
        var stuck = TitleOf(SagaFindings.OfStuck(new SagaLayout("shipment", Partitions: null, Steps: []), count: 1));
        await app.ShowsAsync("redis-sagas", $@"{stuck} \| running 0, waiting 0, undoing 0, stuck 1");

        service.Services.GetRequiredService<Tape>().IsInStock = true;
        await RunAsync(app, "redis-sagas", "retry");
        await app.ShowsAsync("redis-sagas", @"Healthy \| running 0, waiting 0, undoing 0, stuck 0");
        await RunAsync(app, Packers, "requeue");
        await app.ShowsAsync(Packers, @"Healthy \| lag 0.*pending 0");

        await service.StopAsync();
        await app.ShowsAsync(Packers, TitleOf(GroupFindings.Of(s_idle with { Consumers = 0 }, s_limits)));
        await checkMoreAsync(app);
        await app.StopAsync();
    }

    private static string TitleOf(IEnumerable<Finding> findings) => Regex.Escape(Assert.Single(findings).Title);

    private static async Task AssertWaitersAsync(DistributedApplication app, ILeaseProvider leases)
    {
        var options = new LeaseOptions { WaitTimeout = StartedAppHost.Bound };
        var busy = await leases.AcquireAsync("busy");
        var quiet = await leases.AcquireAsync("quiet");
        var waiters = Enumerable.Repeat("busy", 11).Append("quiet").Select(async name =>
        {
            await using var lease = await leases.AcquireAsync(name, options);
        }).ToList();

        await app.ShowsAsync("redis-locks", @"Many waiters \| waiters 12 for busy");
        await busy.DisposeAsync();
        await quiet.DisposeAsync();
        await Task.WhenAll(waiters);
        await app.ShowsAsync("redis-locks", @"Healthy \| waiters 0 \(peak 12\) for busy");
    }

    private static async Task<IHost> CreateServiceAsync(DistributedApplication app, CancellationToken cancellationToken)
    {
        var service = await OwnModel.CreateServiceAsync(app, "redis", cancellationToken);
        service.Services.AddSingleton<Tape>()
            .AddRedisCoordinationCore().NamedAfterHost()
            .AddHandler<Parcel, Packer>("packers_v1.2")
            .AddHandler<Parcel, Counter>("counters")
            .AddSaga<Shipment>(shipment => shipment.Step<Unpack>("unpack", step => step.MaxUndoAttempts = 1));
        return service.Build();
    }

    private static async Task RunAsync(DistributedApplication app, string resource, string command)
    {
        var result = await app.ResourceCommands.ExecuteCommandAsync(resource, command);
        Assert.True(result.Success, result.Message);
    }

    [RedisName("parcel")]
    private sealed record Parcel(string Id);

    [RedisName("shipment")]
    private sealed record Shipment(string City);

    private sealed class Unpack(Tape tape) : IStep<Shipment>, IUndo<Shipment>
    {
        public Task<Next<Shipment>> RunAsync(Shipment state, StepContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("This is the wrong parcel.");

        public Task UndoAsync(Shipment state, StepContext context, CancellationToken cancellationToken)
            => tape.IsInStock ? Task.CompletedTask : throw new InvalidOperationException("There is no tape.");
    }

    private sealed class Tape
    {
        public bool IsInStock { get; set; }
    }

    private sealed class Packer(Tape tape) : IEventHandler<Parcel>
    {
        public Task HandleAsync(Parcel message, EventContext context, CancellationToken cancellationToken)
            => tape.IsInStock ? Task.CompletedTask : throw new PermanentFailureException("There is no tape.");
    }

    private sealed class Counter : IEventHandler<Parcel>
    {
        public Task HandleAsync(Parcel message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
