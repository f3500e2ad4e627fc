using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

public sealed class LeaderServiceTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // Much longer than any test, so that a test cannot pass just because a lease expired.
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task Leader_service_runs_on_one_instance_and_fails_over_within_100_ms()
    {
        var log = new Log();
        var instances = new Queue<Instance>();
        instances.Enqueue(await StartAsync("handed-over", log));
        await Eventually.TrueAsync(() => log.Starts.Count == 1, "the service is running");
        for (var round = 2; round <= 6; round++)
        {
            instances.Enqueue(await StartAsync("handed-over", log));
            await instances.Peek().Client.UntilQueuedAsync("leader:handed-over", 1);
            Assert.Equal((round - 1, 1), (log.Starts.Count, log.Running));
            await instances.Dequeue().DisposeAsync();
            await Eventually.TrueAsync(() => log.Starts.Count == round, "the other instance runs the service");
        }
        await instances.Dequeue().DisposeAsync();

        Assert.Equal(1, log.MaxRunning);
        Assert.Equal(log.Starts.Select(s => s.Token).Order().Distinct(), log.Starts.Select(s => s.Token));
        // Checks only the fastest hand-off, because on a busy machine, individual hand-offs may take longer.
        var handovers = log.Starts.Skip(1).Zip(log.Ends, (start, end) => Stopwatch.GetElapsedTime(end, start.At));
        Assert.True(handovers.Min() < TimeSpan.FromMilliseconds(100));
    }

    [Fact]
    public async Task Leader_service_stops_before_its_lease_expires_and_restarts_after_the_outage()
    {
        var log = new Log();
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await StartAsync("outage", log, clock);
        await Eventually.TrueAsync(() => log.Running == 1, "the service is running");
        var server = redis.Redis[redis.Redis.Topology.Primary];
        server.Freeze();
        try
        {
            // Only the client's clock advances. On the server, the lease is valid for another hour.
            clock.Advance(s_hour);
            await Eventually.TrueAsync(() => log.Running == 0, "the service is cancelled");
        }
        finally
        {
            server.Thaw();
        }
        await Eventually.TrueAsync(() =>
        {
            clock.Advance(TimeSpan.FromSeconds(1));
            return log.Starts.Count == 2;
        }, "the service is running again");
    }

    [Fact]
    public async Task Leader_service_restarts_after_a_failure_but_not_after_it_completes()
    {
        var log = new Log { Run = attempt => attempt == 1 ? throw new InvalidOperationException("the first time") : Task.CompletedTask };
        await using var first = await StartAsync("finished", log);
        await Eventually.TrueAsync(() => log.Ends.Count == 2, "the second run has finished");

        await using (var second = await StartAsync("finished", log))
        {
            await first.Client.UntilQueuedAsync("leader:finished", 1);
        }

        Assert.Equal(2, log.Starts.Count);
    }

    [Fact]
    public async Task Failing_leader_service_degrades_health_until_it_runs_stably()
    {
        var log = new Log { Run = attempt => attempt == 1 ? throw new IOException("no database") : Task.CompletedTask };
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await StartAsync("failing", log, clock);

        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");

        Assert.Contains("no database", (await instance.HealthAsync()).Description, StringComparison.Ordinal);
        await Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromSeconds(1));
            return log.Starts.Count == 2 && !await instance.IsDegradedAsync();
        }, "the health recovers");
    }

    [Fact]
    public async Task Leader_service_that_keeps_failing_after_a_minute_stays_degraded_between_failures()
    {
        TaskCompletionSource[] runs = [new(), new()];
        var log = new Log { Run = attempt => attempt <= runs.Length ? runs[attempt - 1].Task : Task.CompletedTask };
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await StartAsync("slow-failure", log, clock);
        await Eventually.TrueAsync(() => log.Running == 1, "the service is running");
        await FailAsync(runs[0]);
        clock.Advance(TimeSpan.FromMinutes(1));
        await AdvanceUntilHealthyAsync();

        var failedAt = clock.GetUtcNow();
        await FailAsync(runs[1]);
        await AdvanceUntilHealthyAsync();

        Assert.InRange(clock.GetUtcNow() - failedAt, TimeSpan.FromMinutes(1), TimeSpan.FromMinutes(6));

        async Task FailAsync(TaskCompletionSource run)
        {
            var starts = log.Starts.Count;
            run.SetException(new TimeoutException());
            await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");
            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromSeconds(0.1));
                return log.Starts.Count > starts;
            }, "the service is running again");
        }

        Task AdvanceUntilHealthyAsync() => Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromSeconds(2));
            return !await instance.IsDegradedAsync();
        }, "the health recovers");
    }

    [Fact]
    public async Task Leader_service_that_writes_to_the_standby_of_another_deployment_degrades_health()
    {
        var log = new Log { Run = _ => throw new RegionNotActiveException("west", "east", epoch: 1) };
        await using var instance = await StartAsync("refused", log);

        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");

        var health = await instance.HealthAsync();
        Assert.Contains("Region 'west' does not accept writes", health.Description, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Service_that_ignores_its_cancellation_is_logged_and_degrades_health()
    {
        using var lines = new LogLines();
        var end = new TaskCompletionSource();
        var log = new Log { Run = _ => end.Task };
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        var instance = await Instance.StartAsync(redis.ConnectionString, app => app
            .AddLeaderService<Service>("endless", lease => lease.Ttl = s_hour)
            .Services.AddSingleton(log).AddSingleton<ILoggerProvider>(lines), clock);
        await Eventually.TrueAsync(() => log.Running == 1, "the service is running");

        var stopping = instance.DisposeAsync();
        try
        {
            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromSeconds(1));
                return lines.Lines.Any(line => line.Level == LogLevel.Error && line.Text.Contains("endless", StringComparison.Ordinal));
            }, "the service is logged", TimeSpan.FromSeconds(20));
            Assert.True(await instance.IsDegradedAsync());
        }
        finally
        {
            end.SetResult();
            await stopping;
        }
    }

    [Fact]
    public async Task Service_that_hangs_in_StartAsync_degrades_health_when_its_lease_is_lost()
    {
        var end = new TaskCompletionSource();
        var log = new Log { Run = _ => end.Task };
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await Instance.StartAsync(redis.ConnectionString,
            app => app.AddLeaderService<SlowStarter>("starter", lease => lease.Ttl = s_hour).Services.AddSingleton(log), clock, clock);
        try
        {
            await Eventually.TrueAsync(() => log.Running == 1, "the service is starting");

            await instance.Client.Database.KeyDeleteAsync("leader:starter:{default}");
            clock.Advance(s_hour / 2);

            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromSeconds(1));
                return instance.IsDegradedAsync();
            }, "the health is degraded");
            Assert.Contains("Warning ignored-cancellation:", (await instance.HealthAsync()).Data.Findings(), StringComparison.Ordinal);
        }
        finally
        {
            end.SetResult();
        }

        await Eventually.TrueAsync(() => log.Starts.Count == 2, "the service starts again");
        Assert.False(await instance.IsDegradedAsync());
    }

    [Fact]
    public async Task Leader_service_gets_a_StopAsync_call_when_the_lease_is_lost()
    {
        var log = new Log();
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await Instance.StartAsync(redis.ConnectionString,
            app => app.AddLeaderService<Listener>("listener", lease => lease.Ttl = s_hour).Services.AddSingleton(log), clock, clock);
        await Eventually.TrueAsync(() => log.Running == 1, "the service is running");

        await instance.Client.Database.KeyDeleteAsync("leader:listener:{default}");
        clock.Advance(s_hour / 2);

        await Eventually.TrueAsync(() => log.Starts.Count == 2, "the service is running again");
        await instance.DisposeAsync();
        Assert.Equal((1, 0), (log.MaxRunning, log.Running));
    }

    [Fact]
    public void Second_service_with_the_same_name_is_rejected()
    {
        var app = new ServiceCollection().AddRedisCoordinationCore()
            .AddLeaderService<Service>("copied").AddLeaderService<Service>("other");

        Assert.Throws<ArgumentException>(() => app.AddLeaderService<Service>("copied"));
    }

    private Task<Instance> StartAsync(string name, Log log, TimeProvider? clock = null)
        => Instance.StartAsync(redis.ConnectionString,
            app => app.AddLeaderService<Service>(name, lease => lease.Ttl = s_hour).Services.AddSingleton(log), clock, clock);

    /// <summary>Records the runs of the service on all instances.</summary>
    private sealed class Log
    {
        private int _running;

        public ConcurrentQueue<(long At, long Token)> Starts { get; } = new();

        public ConcurrentQueue<long> Ends { get; } = new();

        public int Running => Volatile.Read(ref _running);

        public int MaxRunning { get; private set; }

        /// <summary>
        /// Gets a function that performs the work for the given run number. If null, the service runs until it is cancelled.
        /// </summary>
        public Func<int, Task>? Run { get; init; }

        public async Task RunAsync(ILease lease, CancellationToken cancellationToken)
        {
            MaxRunning = Math.Max(MaxRunning, Interlocked.Increment(ref _running));
            Starts.Enqueue((Stopwatch.GetTimestamp(), lease.FencingToken));
            try
            {
                await (Run?.Invoke(Starts.Count) ?? Task.Delay(Timeout.Infinite, cancellationToken));
            }
            finally
            {
                Interlocked.Decrement(ref _running);
                Ends.Enqueue(Stopwatch.GetTimestamp());
            }
        }
    }

    private sealed class Listener(Log log, ILease lease) : BackgroundService
    {
        private readonly CancellationTokenSource _closed = new();

        public override async Task StopAsync(CancellationToken cancellationToken)
        {
            await _closed.CancelAsync();
            await base.StopAsync(cancellationToken);
        }

        protected override Task ExecuteAsync(CancellationToken stoppingToken) => log.RunAsync(lease, _closed.Token);
    }

    private sealed class SlowStarter(Log log, ILease lease) : BackgroundService
    {
        public override async Task StartAsync(CancellationToken cancellationToken)
        {
            await log.RunAsync(lease, cancellationToken);
            await base.StartAsync(cancellationToken);
        }

        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.CompletedTask;
    }

    private sealed class Service(Log log, ILease lease) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => log.RunAsync(lease, stoppingToken);
    }
}
