using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests what only memory offers: the fake clock, the wait for work, and provoked faults.</summary>
public sealed class InMemoryRedisTests : TestHosts
{
    private TimeProvider _clock = new FakeTimeProvider();

    private FakeTimeProvider Clock => (FakeTimeProvider)_clock;

    private InMemoryRedis Redis => Get<InMemoryRedis>();

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Timer_fires_when_the_application_clock_reaches_its_time()
    {
        await StartHandlerAsync();
        await Store.WriteAsync(tx => tx.Schedule(new Credited("ann"), TimeSpan.FromMinutes(10)));
        await Redis.AdvanceAsync(TimeSpan.FromSeconds(599));
        Assert.Empty(Redis.Published<Credited>());

        Clock.Advance(TimeSpan.FromSeconds(1));

        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the event arrives without a call of InMemoryRedis");
        Assert.Equal([new("ann")], Redis.Published<Credited>());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Waiting_for_idle_includes_jobs_and_all_work_that_they_trigger()
    {
        OnJob = token => Events.PublishAsync(new Credited("ann", 50), new() { IsRepeatable = true }, token);
        OnEvent = (credited, context, token) => credited.Amount > 1
            ? context.CommitAsync(tx => tx.Publish(credited with { Amount = credited.Amount - 1 }), token)
            : Get<IChannels>().BroadcastAsync(new Audited("done"), token);
        await StartAsync(redis => redis.AddRecurringJob<Handler>("hourly", "0 * * * *")
            .AddHandler<Credited, Handler>("bank").AddChannelHandler<Audited, Handler>());

        await Redis.AdvanceAsync(TimeSpan.FromDays(1));

        Assert.Equal((24, 24 * 50, 24), (Occurrences.Count, Deliveries.Count, Notes.Count));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Job_has_no_time_limit_by_default_and_wakes_when_the_clock_advances()
    {
        _clock = new TestClock();
        OnJob = token => Task.Delay(TimeSpan.FromHours(2), Clock, token);
        await StartAsync(redis => redis.AddRecurringJob<Handler>("daily", "1 0 * * *"));

        await Redis.AdvanceAsync(TimeSpan.FromHours(3));

        var run = Assert.Single((await Get<IRecurringJobs>().GetAsync("daily"))!.History);
        Assert.Equal((RecurringJobOutcome.Succeeded, TimeSpan.FromHours(2)), (run.Outcome, run.Duration));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Job_runs_only_once_after_the_clock_jumps_over_several_scheduled_times()
    {
        await StartAsync(redis => redis.AddRecurringJob<Handler>("hourly", "0 * * * *"));

        Clock.Advance(TimeSpan.FromDays(1));
        await Redis.WaitUntilIdleAsync();

        Assert.Equal([Clock.GetUtcNow()], Occurrences);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Failing_job_and_failing_event_use_up_their_attempts()
    {
        (OnJob, OnEvent) = (_ => throw new IOException(), (_, _, _) => throw new IOException());
        await StartAsync(redis => redis.AddRecurringJob<Handler>("daily", "1 0 * * *", job => job.MaxAttempts = 3)
            .AddHandler<Credited, Handler>("bank"));
        await Events.PublishAsync(new Credited("ann"));

        await Redis.AdvanceAsync(TimeSpan.FromHours(3));

        Assert.Equal((3, 40), (Occurrences.Count, Assert.Single(Redis.DeadLetters()).Deliveries));
        var checks = (await Get<HealthCheckService>().CheckHealthAsync()).Entries;
        Assert.Equal(HealthStatus.Degraded, checks["consumers"].Status);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Event_is_not_acknowledged_when_its_handler_returns_after_cancellation()
    {
        OnEvent = (_, _, token) => Task.WhenAny(Task.Delay(Timeout.Infinite, token));
        await StartHandlerAsync(group => (group.HandlerTimeout, group.MaxDeliveries) = (TimeSpan.FromMinutes(1), 1));
        await Events.PublishAsync(new Credited("ann"));
        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the handler runs");

        Clock.Advance(TimeSpan.FromMinutes(1));
        await Redis.WaitUntilIdleAsync();

        Assert.Contains("HandlerTimeout", Assert.Single(Redis.DeadLetters()).Reason, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Clock_can_fire_timers_on_a_thread_that_is_reading_the_store()
    {
        var clock = new JumpingClock();
        _clock = clock;
        await StartHandlerAsync();
        await Store.WriteAsync(tx => tx.Schedule(new Credited("ann"), JumpingClock.Jump));
        await clock.TimerStarted.Task.WaitAsync(Eventually.DefaultBound);

        await Task.Run(() =>
        {
            clock.JumpingThread = Thread.CurrentThread;
            return Redis.Published<Credited>();
        }).WaitAsync(Eventually.DefaultBound);

        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the event arrives");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Duplicate_events_reach_the_handler_but_do_not_commit_again()
    {
        OnEvent = (_, context, _) => CreditAsync(context);
        await StartHandlerAsync();
        Redis.DeliverEventsTwice = true;
        await Events.PublishAsync(new Credited("ann"));
        await Events.PublishAsync(new Credited("bob"));
        await Redis.WaitUntilIdleAsync();
        Assert.Equal(4, Deliveries.Count);

        Redis.DeliverEventsTwice = false;
        Assert.Equal(1, Redis.Redeliver<Credited>(credited => credited.AccountId == "bob"));
        await Redis.WaitUntilIdleAsync();

        Assert.Equal((5, "bob", 2), (Deliveries.Count, Deliveries.Last().Event.AccountId, await BalanceAsync()));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Transaction_function_runs_twice_by_default_and_commits_once()
    {
        await StartAsync();
        var runs = 0;

        await Store.WriteAsync(tx => tx.Publish(new Credited("ann", ++runs)));

        Assert.Equal([new("ann", 2)], Redis.Published<Credited>());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Simulated_lost_reply_occurs_once_for_the_chosen_type_and_keeps_the_commit()
    {
        await StartAsync();
        Redis.LoseNextReply<Account>();
        await Events.PublishAsync(new Credited("ann"));
        Redis.LoseNextReply<Credited>();

        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => CreditAsync());
        await CreditAsync();
        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => Events.PublishAsync(new Credited("bob")));

        Assert.Equal((2, 2), (await BalanceAsync(), Redis.Published<Credited>().Count));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Lost_lease_goes_to_the_next_waiter_and_its_old_holder_cannot_commit()
    {
        await StartAsync();
        await using var lost = await Leases.AcquireAsync("audit:1");
        var waiting = Leases.AcquireAsync("audit:1");

        Redis.LoseLeases("audit:");

        await using var next = await waiting;
        Assert.Equal((true, true), (lost.LostToken.IsCancellationRequested, next.IsHeld));
        await Assert.ThrowsAsync<LeaseLostException>(() => CreditAsync(options: new() { Leases = [lost] }));
        var error = Assert.Throws<InvalidOperationException>(() => Redis.LoseLeases("typo"));
        Assert.Contains("audit:1", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Leader_service_starts_again_after_it_has_lost_its_lease()
    {
        List<ILease> terms = [];
        await StartAsync(redis => redis.AddLeaderService<Leader>("sweeper").Services.AddSingleton(terms));
        await Eventually.TrueAsync(() => terms.Count == 1, "the service starts");

        Redis.LoseLeases("leader:sweeper");

        await Eventually.TrueAsync(() => terms.Count == 2, "the service starts again");
        await Assert.ThrowsAsync<LeaseLostException>(() => CreditAsync(options: new() { Leases = [terms[0]] }));
        await CreditAsync(options: new() { Leases = [terms[1]] });
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Events_can_be_read_without_a_host()
    {
        await using var services = new ServiceCollection().AddRedisCoordinationCore().Services.UseInMemoryRedis().BuildServiceProvider();

        await services.GetRequiredService<IEventPublisher>().PublishAsync(new Credited("ann"));

        Assert.Equal([new("ann")], services.GetRequiredService<InMemoryRedis>().Published<Credited>());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task In_memory_deployments_are_isolated_and_healthy_and_reject_scripts()
    {
        var host = await StartAsync(redis => redis.Services.AddRedisCoordinationCore("other"));

        await host.Services.GetRequiredKeyedService<IEventPublisher>("other").PublishAsync(new Credited("ann"));

        Assert.Single(host.Services.GetRequiredKeyedService<InMemoryRedis>("other").Published<Credited>());
        Assert.Empty(host.Services.GetRequiredKeyedService<InMemoryRedis>("redis").Published<Credited>());
        Assert.Equal(HealthStatus.Healthy, (await Get<HealthCheckService>().CheckHealthAsync()).Status);
        Assert.Contains("real Redis", Assert.Throws<NotSupportedException>(Get<IRedisCommands>).Message, StringComparison.Ordinal);
        Assert.Throws<InvalidOperationException>(() => new ServiceCollection().UseInMemoryRedis());
    }

    [Fact]
    public async Task Channel_handler_that_keeps_failing_on_a_gap_degrades_the_health_until_it_succeeds()
    {
        _clock = new TestClock();
        await StartAsync(redis => redis.ConfigureChannel<Audited>(channel => channel.Capacity = 1));
        var subscriber = new FailingSubscriber();
        await using var subscription = await Get<IChannels>().SubscribeAsync(subscriber);
        await Store.WriteAsync(tx => Enumerable.Range(0, 3).ToList().ForEach(n => tx.Broadcast(new Audited($"{n}"))));

        Assert.Equal(HealthStatus.Healthy, await HealthAfterAsync(seconds: 50));
        Assert.Equal(HealthStatus.Degraded, await HealthAfterAsync(seconds: 20));
        subscriber.Fails = false;
        Assert.Equal(HealthStatus.Healthy, await HealthAfterAsync(seconds: 2));

        async Task<HealthStatus> HealthAfterAsync(int seconds)
        {
            await Redis.AdvanceAsync(TimeSpan.FromSeconds(seconds));
            var report = await Get<HealthCheckService>().CheckHealthAsync();
            return report.Entries["consumers"].Status;
        }
    }

    [Fact]
    public async Task Timer_also_works_with_the_real_clock_but_advancing_it_throws()
    {
        _clock = TimeProvider.System;
        await StartHandlerAsync();

        await Store.WriteAsync(tx => tx.Schedule(new Credited("ann"), TimeSpan.FromMilliseconds(50)));

        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the event arrives");
        await Assert.ThrowsAsync<InvalidOperationException>(() => Redis.AdvanceAsync(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task Idle_timeout_names_the_stuck_handler()
    {
        OnEvent = (_, _, token) => Task.Delay(Timeout.Infinite, token);
        await StartHandlerAsync(group => (group.HandlerTimeout, group.MaxDeliveries) = (TimeSpan.FromMinutes(1), 1));
        await Events.PublishAsync(new Credited("ann"));
        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the handler runs");
        Redis.IdleTimeout = TimeSpan.FromMilliseconds(50);

        var error = await Assert.ThrowsAsync<TimeoutException>(() => Redis.WaitUntilIdleAsync());
        Clock.Advance(TimeSpan.FromMinutes(1));
        Redis.IdleTimeout = Eventually.DefaultBound;
        await Redis.WaitUntilIdleAsync();

        Assert.Contains($"the group bank of {Stream}", error.Message, StringComparison.Ordinal);
        Assert.Contains("HandlerTimeout", Assert.Single(Redis.DeadLetters()).Reason, StringComparison.Ordinal);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.AddSingleton(_clock).UseInMemoryRedis();

    private sealed class Leader(ILease lease, List<ILease> terms) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken)
        {
            terms.Add(lease);
            return Task.CompletedTask;
        }
    }

    /// <summary>Fires its timers while it is read, as any fake clock does if another thread is advancing it.</summary>
    private sealed class JumpingClock : FakeTimeProvider
    {
        public static readonly TimeSpan Jump = TimeSpan.FromMinutes(7);

        public TaskCompletionSource TimerStarted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Thread? JumpingThread { get; set; }

        public override DateTimeOffset GetUtcNow()
        {
            if (JumpingThread == Thread.CurrentThread)
            {
                JumpingThread = null;
                Advance(Jump);
            }
            return base.GetUtcNow();
        }

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = base.CreateTimer(callback, state, dueTime, period);
            _ = dueTime == Jump && TimerStarted.TrySetResult();
            return timer;
        }
    }

    private sealed class FailingSubscriber : IChannelHandler<Audited>
    {
        public bool Fails { get; set; } = true;

        public Task HandleAsync(Audited message, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
            => Fails ? throw new IOException() : Task.CompletedTask;
    }
}
