using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests that the deployments obey Aspire's calls and commands, as Aspire's own resources do.</summary>
public sealed class LifecycleTests : IDisposable
{
    private readonly CancellationTokenSource _bound = new(TimeSpan.FromMinutes(4));
    private readonly TemporaryDirectory _directory = new();

    public void Dispose()
    {
        _bound.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public async Task Nodes_wait_for_the_dependencies_of_their_deployment_and_for_an_explicit_start()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        var restore = builder.AddExecutable("restore", "dotnet", ".", "--list-runtimes").WithExplicitStart();
        var manual = builder.AddRedisServer("manual").WithExplicitStart();
        var restored = builder.AddRedisServer("restored").WaitForCompletion(restore);
        var later = builder.AddRedisServer("later").WaitFor(restored);
        builder.AddRedisServer("ordinary");
        await using var app = builder.Build();
        var starting = app.StartAsync(_bound.Token);

        await HealthyAsync(app, "ordinary");
        Assert.Equal(KnownResourceStates.NotStarted, await StateAsync(app, "manual"));
        Assert.Equal(KnownResourceStates.Waiting, await StateAsync(app, "restored"));
        Assert.Equal(KnownResourceStates.Waiting, await StateAsync(app, "later"));
        Assert.All([manual, restored, later], redis => Assert.False(Listens(redis.Resource)));

        await RunAsync(app, "restore", "start");
        await HealthyAsync(app, "later");
        await starting;
        Assert.False(Listens(manual.Resource));

        await RunAsync(app, "manual", "start");
        await HealthyAsync(app, "manual");
    }

    [Fact]
    public async Task Stopped_server_refuses_writes_and_has_its_data_after_Start()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        var redis = builder.AddRedisServer("redis").Resource;
        await using var app = builder.Build();
        await StartAsync(app, "redis");
        await IncrementAsync(app);

        await RunAsync(app, "redis", "stop");
        Assert.Equal(KnownResourceStates.Exited, await StateAsync(app, "redis"));
        Assert.False(Listens(redis));

        await RunAsync(app, "redis", "start");
        await HealthyAsync(app, "redis");
        Assert.Equal(2, await IncrementAsync(app));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Stop_and_Start_keep_the_primary_that_replaced_a_crashed_one()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        var redis = builder.AddRedisSentinel("redis").WithExplicitStart().Resource;
        await using var app = builder.Build();
        await app.StartAsync(_bound.Token);
        await RunAsync(app, "redis", "start");
        await HealthyAsync(app, "redis");
        await RunAsync(app, "redis", "crash-primary");
        await app.ResourceNotifications.WaitForResourceAsync(
            "redis", e => e.Snapshot.Find("redis.primary") is "redis-2" or "redis-3", _bound.Token);
        await HealthyAsync(app, "redis");
        await IncrementAsync(app);
        var primary = await redis.Probe.CurrentPrimaryAsync(_bound.Token);
        var epoch = await EpochAsync(redis);

        await RunAsync(app, "redis", "stop");
        Assert.False(Listens(redis));
        var timesAsPrimary = StartedAppHost.PrimariesUntilInSyncAsync(app, "redis-1", _bound.Token);
        await RunAsync(app, "redis", "start");
        await HealthyAsync(app, "redis");

        Assert.Equal(0, await timesAsPrimary);
        Assert.Equal(primary, await redis.Probe.CurrentPrimaryAsync(_bound.Token));
        Assert.Equal(epoch, await EpochAsync(redis));
        Assert.Equal(2, await IncrementAsync(app));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Stop_and_Start_of_a_cluster_cause_no_failover()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        var redis = builder.AddRedisCluster("redis").WithCluster(o => o with { NodeTimeout = TimeSpan.FromSeconds(1) }).Resource;
        await using var app = builder.Build();
        await StartAsync(app, "redis");
        await IncrementAsync(app);
        var epoch = await EpochAsync(redis);

        await RunAsync(app, "redis", "stop");
        Assert.False(Listens(redis));
        await RunAsync(app, "redis", "start");
        await HealthyAsync(app, "redis");

        Assert.Equal(epoch, await EpochAsync(redis));
        Assert.Equal(2, await IncrementAsync(app));
    }

    [Fact]
    public async Task First_lock_succeeds_when_the_Redlock_nodes_are_healthy()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        builder.AddRedlockNodes("locks", 3);
        await using var app = builder.Build();
        await StartAsync(app, "locks");
        var service = await OwnModel.CreateServiceAsync(app, "locks", _bound.Token);
        service.Services.AddRedlock("locks");
        using var host = service.Build();

        await using var lease = await host.Services.GetRequiredKeyedService<ILeaseProvider>("locks").AcquireAsync("import");

        Assert.True(lease.FencingToken > 0);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Disposal_without_StopAsync_releases_the_ports_and_folders(bool runsEntryPoint)
    {
        var temporary = $"temporary{Random.Shared.Next()}";
        for (var run = 1; run <= 2; run++)
        {
            var builder = runsEntryPoint ? await CreateFromEntryPointAsync() : OwnModel.Create(RedisMode.Executable);
            KeepDataIn(builder, "store");
            var kept = builder.AddRedisServer("kept").WithDataVolume().Resource;
            builder.AddRedisServer(temporary);
            await using (var app = builder.Build())
            {
                await StartAsync(app, "kept");
                await HealthyAsync(app, temporary);
                Assert.Equal(run, await IncrementAsync(app, "kept"));
                Assert.Single(Directory.GetDirectories(Path.GetTempPath(), $"*{temporary}*"));
            }

            Assert.False(Listens(kept));
            Assert.Empty(Directory.GetDirectories(Path.GetTempPath(), $"*{temporary}*"));
        }
    }

    [Fact]
    public async Task Disposal_of_an_application_that_never_started_releases_its_ports()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var port = builder.AddRedisServer("redis").Resource.Nodes[0].HostPort();
        var app = builder.Build();
        Assert.NotEqual(port, PortAllocator.Next(port));

        await app.DisposeAsync();

        await Eventually.TrueAsync(() => PortAllocator.Next(port) == port, "the port is released");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Kept_data_and_TLS_work_with_punctuation_in_the_folder_and_the_password()
    {
        for (var run = 1; run <= 2; run++)
        {
            var builder = OwnModel.Create(RedisMode.Executable);
            KeepDataIn(builder, "Smith, O'Brien & Co; #1 (50%) $x");
            var password = builder.AddParameter("password", """!"#$%&'()*+-./:;<=>?@[\]^_`{|}~""", secret: true);
            builder.AddRedisServer("redis").WithPassword(password).WithTls().WithDataVolume();
            await using var app = builder.Build();
            await StartAsync(app, "redis");

            Assert.Equal(run, await IncrementAsync(app));
        }
    }

    [Fact]
    public async Task Semicolon_in_the_password_of_Redlock_nodes_is_refused_at_the_start()
    {
        var builder = OwnModel.Create(RedisMode.Available);
        var locks = builder.AddRedlockNodes("locks", 3).WithPassword(builder.AddParameter("password", "a;b", secret: true)).Resource;
        await using var app = builder.Build();

        await app.StartAsync(_bound.Token);

        var refusal = await Assert.ThrowsAsync<ArgumentException>(() => locks.WaitForLayoutAsync(_bound.Token));
        Assert.Contains("must not contain a semicolon", refusal.Message, StringComparison.Ordinal);
        await app.ResourceNotifications.WaitForResourceAsync("locks", KnownResourceStates.FailedToStart, _bound.Token);
    }

    private static bool Listens(RedisDeploymentResource redis) => redis.Nodes.Any(node => !PortAllocator.IsFree(node.HostPort()));

    /// <summary>Runs the entry point of the shop's AppHost, and removes its resources.</summary>
    private async Task<IDistributedApplicationBuilder> CreateFromEntryPointAsync()
    {
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(
            [$"--Redis:Mode={RedisMode.Executable}"], _bound.Token);
        builder.Resources.Clear();
        return builder;
    }

    private void KeepDataIn(IDistributedApplicationBuilder builder, string folder)
    {
        builder.Configuration["Aspire:Store:Path"] = Path.Combine(_directory.Path, folder);

        // This is Aspire's default. It then stops the nodes in the background.
        builder.Configuration["DcpPublisher:WaitForResourceCleanup"] = "false";
    }

    private async Task StartAsync(DistributedApplication app, string resource)
    {
        await app.StartAsync(_bound.Token);
        await HealthyAsync(app, resource);
    }

    private async Task HealthyAsync(DistributedApplication app, string resource)
        => await app.ResourceNotifications.WaitForResourceHealthyAsync(resource, WaitBehavior.WaitOnResourceUnavailable, _bound.Token);

    private async Task<string?> StateAsync(DistributedApplication app, string resource)
    {
        var current = await app.ResourceNotifications.WaitForResourceAsync(resource, _ => true, _bound.Token);
        return current.Snapshot.State?.Text;
    }

    private async Task RunAsync(DistributedApplication app, string resource, string command)
    {
        var result = await app.ResourceCommands.ExecuteCommandAsync(resource, command, _bound.Token);
        Assert.True(result.Success, $"{command} on {resource}: {result.Message}");
    }

    /// <summary>Returns the highest configuration epoch of all nodes, which rises with each failover.</summary>
    private async Task<long> EpochAsync(RedisDeploymentResource redis)
    {
        var reports = await redis.Probe.ReportAsync(_bound.Token);
        return reports.Values.Max(report => report?.ConfigEpoch ?? 0);
    }

    /// <summary>Starts a new service that increments a counter, and returns the new value.</summary>
    private async Task<int> IncrementAsync(DistributedApplication app, string resource = "redis")
    {
        var service = await OwnModel.CreateServiceAsync(app, resource, _bound.Token);
        service.Services.AddRedisCoordinationCore(resource).NamedAfterHost();
        using var host = service.Build();
        await host.StartAsync(_bound.Token);
        var result = await host.Services.GetRequiredService<IRedisStore>().TransactAsync(async tx =>
        {
            var counter = await tx.GetAsync<Counter>("runs");
            var value = (counter?.Value ?? 0) + 1;
            tx.Set("runs", new Counter(value));
            return value;
        });
        await host.StopAsync(_bound.Token);
        return result;
    }

    [RedisName("counter")]
    private sealed record Counter(int Value);
}
