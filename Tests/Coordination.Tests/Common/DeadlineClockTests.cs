using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Common;

public sealed class DeadlineClockTests
{
    private static readonly TimeSpan s_never = Timeout.InfiniteTimeSpan;
    private static readonly string[] s_kindsOfWork = ["lock", "leader", "job", "time-limit", "ordered", "limited", "timeout"];

    [Fact]
    public async Task Tokens_are_cancelled_while_all_threads_of_the_pool_are_blocked()
    {
        await using var own = await OwnServers.StartAsync();

        await using var starved = PuppetProcess.Start("starve", [own.ConnectionString]);

        foreach (var work in s_kindsOfWork)
        {
            await starved.WaitForOutputAsync($"cancelled {work}");
        }
    }

    [Fact]
    public async Task Tokens_are_cancelled_while_loggers_and_listeners_block_or_throw()
    {
        await Task.WhenAll(RunAsync("block"), RunAsync("throw"));

        static async Task RunAsync(string fault)
        {
            await using var own = await OwnServers.StartAsync();
            await using var service = PuppetProcess.Start("faulty-telemetry", [own.ConnectionString, fault]);
            await service.WaitForOutputAsync("broken");

            own.Server.Freeze();
            foreach (var work in s_kindsOfWork)
            {
                await service.WaitForOutputAsync($"cancelled {work}");
            }

            own.Server.Thaw();
            await service.WaitForOutputAsync("resumed");
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Lease_that_Redis_has_lost_is_cancelled_although_the_logger_fails(bool blocks)
    {
        await using var own = await OwnServers.StartAsync();
        var logger = new FaultyTelemetry(blocks);
        await using var host = await TestHost.StartAsync(own.ConnectionString, app => app.Services.AddSingleton<ILoggerProvider>(logger));
        await using var lease = await host.Leases.AcquireAsync("lock:prices", new() { Ttl = TimeSpan.FromSeconds(3) });
        using var repair = logger;
        logger.Break();

        await host.Database.KeyDeleteAsync("lock:prices:{default}");

        await Eventually.TrueAsync(() => lease.LostToken.IsCancellationRequested && logger.HasFailed, "the token is cancelled");
    }

    [Fact]
    public async Task Handler_is_cancelled_after_the_drain_timeout_although_a_logger_blocks_the_consumer()
    {
        await using var own = await OwnServers.StartAsync();
        var logger = new FaultyTelemetry(blocks: true);
        var started = new TaskCompletionSource<CancellationToken>(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var host = await TestHost.StartAsync(own.ConnectionString, app => app
            .AddHandler<Numbered, Handler>("g", group => group.DrainTimeout = TimeSpan.FromMilliseconds(100))
            .Services.AddSingleton<ILoggerProvider>(logger).AddSingleton(started));
        await host.Events.PublishAsync(new Numbered(1));
        var token = await started.Task.WaitAsync(Eventually.DefaultBound);
        using var repair = logger;
        logger.Break();
        await host.Events.PublishAsync(new Numbered(2));
        await Eventually.TrueAsync(() => host.Log.Lines.Any(line => line.Text.Contains("was moved to")), "the consumer logs a dead letter");

        host.Get<IHostApplicationLifetime>().StopApplication();

        await Eventually.TrueAsync(() => token.IsCancellationRequested, "the handler is cancelled", TimeSpan.FromSeconds(15));
    }

    [Fact]
    public async Task Timer_fires_at_its_latest_due_time_unless_it_is_disposed()
    {
        var clock = DeadlineClock.For(TimeProvider.System);
        ConcurrentQueue<object?> fired = [];
        using var postponed = clock.CreateTimer(fired.Enqueue, "postponed", TimeSpan.FromMinutes(5), s_never);
        using var advanced = clock.CreateTimer(fired.Enqueue, "advanced", TimeSpan.FromDays(1), s_never);
        using var disposed = clock.CreateTimer(fired.Enqueue, "disposed", s_never, s_never);

        postponed.Change(TimeSpan.FromDays(1), s_never);
        await disposed.DisposeAsync();
        disposed.Change(TimeSpan.Zero, s_never);
        advanced.Change(TimeSpan.FromMilliseconds(20), s_never);

        await Eventually.TrueAsync(() => !fired.IsEmpty, "a timer has fired");
        Assert.Equal(["advanced"], fired);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Only_a_clock_with_its_own_timers_keeps_them()
    {
        var fake = new FakeTimeProvider();

        Assert.Same(fake, DeadlineClock.For(fake));
        Assert.IsType<DeadlineClock>(DeadlineClock.For(new CoarseClock()));
    }

    private sealed class Handler(TaskCompletionSource<CancellationToken> started) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            if (!started.TrySetResult(cancellationToken))
            {
                throw new PermanentFailureException("Only the first event is valid.");
            }

            return Task.Delay(Timeout.Infinite, cancellationToken);
        }
    }
}
