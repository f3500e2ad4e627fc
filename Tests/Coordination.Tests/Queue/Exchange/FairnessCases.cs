using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>The rules for fairness keys, and for handlers that ask for a later retry. Each account is a tenant.</summary>
public abstract class FairnessCases : TestHosts
{
    private static readonly TimeSpan s_brief = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan s_long = TimeSpan.FromHours(1);

    protected IConsumerGroups Groups => Get<IConsumerGroups>();

    [Fact]
    public async Task Tenants_are_served_round_robin()
    {
        await StartFairAsync(group => group.MaxConcurrency = 1);
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        await Groups.PauseKeyAsync(Stream, "bank", "bob");
        await PublishAsync("ann", 50);
        await PublishAsync("bob", 3);
        var resumed = new TaskCompletionSource();
        OnEvent = (_, _, token) => resumed.Task.WaitAsync(token);

        await Groups.ResumeKeyAsync(Stream, "bank", "ann");
        await Groups.ResumeKeyAsync(Stream, "bank", "bob");
        resumed.SetResult();

        await SoonAsync(() => Assert.Equal(53, Deliveries.Count));
        Assert.Equal(3, Deliveries.Take(8).Count(delivery => delivery.Context.FairnessKey == "bob"));
    }

    [Fact]
    public async Task Tenant_with_hanging_handlers_uses_only_its_share_of_concurrency()
    {
        OnEvent = (credited, _, token) => credited.AccountId == "ann" ? Task.Delay(s_long, Get<TimeProvider>(), token) : Task.CompletedTask;
        await StartFairAsync(group => group.MaxKeyConcurrency = 3);
        await StartFairAsync(group => group.MaxKeyConcurrency = 3);

        await PublishAsync("ann", 200);
        await PublishAsync("bob", 20);

        await SoonAsync(() => Assert.Equal(20, CountOf("bob")));
        await HasStatusAsync(lag: 197, pending: 3);
        Assert.Equal(3, CountOf("ann"));
        Assert.Equal([new("ann", 200, false)], await Groups.ListBacklogsAsync(Stream, "bank"));
    }

    [Fact]
    public async Task Backlog_of_a_failing_tenant_stays_in_Redis_and_does_not_block_reading()
    {
        OnEvent = (credited, _, _) => credited.AccountId == "ann" ? throw new IOException() : Task.CompletedTask;
        await StartFairAsync(group => group.RetryDelay = group.MaxRetryDelay = s_long);

        await PublishAsync("ann", 40);
        await SoonAsync(() => Assert.Equal(40, CountOf("ann")));
        await PublishAsync("bob", 1);

        await SoonAsync(() => Assert.Equal(1, CountOf("bob")));
        await HasStatusAsync(lag: 0, pending: 40);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Event_order_is_kept_across_instances_retries_and_dead_letters(bool hasPartitions)
    {
        ConcurrentQueue<long> handled = [];
        OnEvent = async (credited, context, token) =>
        {
            if (credited.Amount == 10 || (credited.Amount % 7 == 0 && context.DeliveryCount < 3))
            {
                throw new IOException();
            }

            await context.CommitAsync(tx => CreditAsync(tx), token);
            handled.Enqueue(credited.Amount);
        };
        for (var host = 0; host < 2; host++)
        {
            await StartFairAsync(Configure, events =>
            {
                events.OrderingKey = credited => $"{credited.Amount % 2}";
                events.Partitions = hasPartitions ? new("four", 4) : null;
                events.PartitionKey = credited => credited.AccountId;
            });
        }

        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await PublishAsync("ann", 40);

        await HasStatusAsync(lag: 0, pending: 0);
        var expected = Enumerable.Range(0, 40).Where(amount => amount != 10).Select(amount => (long)amount);
        Assert.Equal(expected.OrderBy(amount => amount % 2), handled.OrderBy(amount => amount % 2));
        Assert.Equal(39, await BalanceAsync());
        Assert.Equal(3, Assert.Single((await Get<IDeadLetters>().ListAsync(Stream)).Items).Deliveries);

        static void Configure(ConsumerGroupOptions group)
        {
            group.CommitInDefaultPartition<Credited>();
            group.RetryDelay = s_brief;
            group.MaxDeliveries = 3;
        }
    }

    [Fact]
    public async Task Rate_limit_applies_per_tenant_and_includes_retries()
    {
        OnEvent = (credited, _, _) => credited.AccountId == "ann" ? throw new IOException() : Task.CompletedTask;
        for (var host = 0; host < 2; host++)
        {
            await StartFairAsync(group =>
            {
                group.MaxKeyRate = 0.001;
                group.RetryDelay = s_brief;
            });
        }

        await PublishAsync("ann", 5);
        await PublishAsync("bob", 5);

        await HasStatusAsync(lag: 9, pending: 0);
        Assert.Equal(["ann", "bob"], Deliveries.Select(delivery => delivery.Event.AccountId).Order());
    }

    [Fact]
    public async Task RetryLaterException_can_pause_one_tenant_until_it_is_resumed()
    {
        OnEvent = (credited, _, _) =>
        {
            // Bob's handlers may run before this check, so it counts only Ann's deliveries.
            var isFirstOfAnn = credited.AccountId == "ann" && CountOf("ann") == 1;
            return isFirstOfAnn ? throw new RetryLaterException(s_long, RetryScope.FairnessKey) : Task.CompletedTask;
        };
        await StartFairAsync(group => group.MaxKeyConcurrency = 1);
        await PublishAsync("ann", 20);
        await SoonAsync(() => Assert.NotEmpty(Deliveries));

        await PublishAsync("bob", 5);

        await SoonAsync(() => Assert.Equal(5, CountOf("bob")));
        await HasStatusAsync(lag: 20, pending: 0);
        Assert.Equal(1, CountOf("ann"));

        await Groups.ResumeKeyAsync(Stream, "bank", "ann");
        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal(21, CountOf("ann"));
    }

    [Fact]
    public async Task RetryLaterException_can_pause_a_group_until_it_is_resumed()
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(s_long, RetryScope.Group) : Task.CompletedTask;
        var first = await StartHandlerAsync(group => group.MaxConcurrency = 1);
        await PublishAsync("ann", 20);
        await SoonAsync(() => Assert.NotEmpty(Deliveries));
        await first.StopAsync();

        // The new instance learns of the hold from Redis, and takes over what the first one has released.
        await StartHandlerAsync(group => group.MinIdle = TimeSpan.FromMilliseconds(300));
        await PublishAsync("bob", 5);
        await StartAsync(redis => redis
            .Configure(options => options.ApplicationName = "Witness")
            .AddHandler<Credited, Handler>("witness"));
        await SoonAsync(() => Assert.Equal(5, CountOf("bob")));
        Assert.Single(Deliveries, delivery => delivery.Context.Group == "bank");

        await Groups.ResumeAsync(Stream, "bank");
        await SoonAsync(() => Assert.Equal(10, CountOf("bob")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Resuming_a_group_also_retries_the_event_that_held_it_back(bool isFair)
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(s_long, RetryScope.Group) : Task.CompletedTask;
        await (isFair ? StartFairAsync() : StartHandlerAsync());
        await PublishAsync("ann", 1);
        await SoonAsync(() => Assert.NotEmpty(Deliveries));

        // The first call may come before the hold is stored.
        await SoonAsync(async () =>
        {
            await Groups.ResumeAsync(Stream, "bank");
            await SettleAsync();
            Assert.Equal(2, CountOf("ann"));
        });
    }

    [Fact]
    public async Task Status_has_the_rest_of_a_hold_until_the_group_is_resumed()
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(s_long, RetryScope.Group) : Task.CompletedTask;
        await StartHandlerAsync();
        await PublishAsync("ann", 1);
        await SoonAsync(async () => Assert.NotNull(await ReadHoldAsync()));
        Assert.InRange((await ReadHoldAsync())!.Value, s_long - TimeSpan.FromMinutes(5), s_long + TimeSpan.FromSeconds(1));

        await Groups.ResumeAsync(Stream, "bank");

        await SoonAsync(async () => Assert.Null(await ReadHoldAsync()));

        async Task<TimeSpan?> ReadHoldAsync() => (await Groups.DescribeAsync(Stream, "bank"))!.HeldFor;
    }

    [Theory]
    [InlineData(0)]
    [InlineData(0.5)]
    [InlineData(-2000)]
    public async Task RetryLaterException_accepts_a_time_in_the_past(double milliseconds)
    {
        var delay = TimeSpan.FromMilliseconds(milliseconds);
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(delay) : Task.CompletedTask;
        await StartHandlerAsync(group => group.MaxDeliveries = 1);

        await PublishAsync("ann", 1);

        await SoonAsync(() => Assert.Equal([1, 1], Deliveries.Select(delivery => delivery.Context.DeliveryCount)));
    }

    [Fact]
    public async Task Pausing_a_tenant_fails_when_fair_scheduling_is_not_configured()
    {
        OnEvent = (_, _, _) => throw new RetryLaterException(s_brief, RetryScope.FairnessKey);
        await StartHandlerAsync(group => group.MaxDeliveries = 1);

        await PublishAsync("ann", 1);

        await SoonAsync(async () =>
        {
            var letter = Assert.Single((await Get<IDeadLetters>().ListAsync(Stream)).Items);
            Assert.Contains("needs an event with a FairnessKey", letter.Reason, StringComparison.Ordinal);
        });
    }

    [Fact]
    public async Task Deleting_a_backlog_removes_only_the_waiting_events_of_that_tenant()
    {
        await StartFairAsync(configureEvent: events => events.OrderingKey = credited => $"{credited.Amount % 3}");
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        await Groups.PauseKeyAsync(Stream, "bank", "anne");
        await PublishAsync("ann", 600);
        await PublishAsync("anne", 2);
        await SoonAsync(async () => Assert.Equal(
            [new("ann", 600, true), new("anne", 2, true)], await Groups.ListBacklogsAsync(Stream, "bank", count: 2)));

        Assert.Equal(600, await Groups.DeleteBacklogAsync(Stream, "bank", "ann"));

        Assert.Equal([new("anne", 2, true), new("ann", 0, true)], await Groups.ListBacklogsAsync(Stream, "bank"));
        await Groups.ResumeKeyAsync(Stream, "bank", "ann");
        await Groups.ResumeKeyAsync(Stream, "bank", "anne");
        await PublishAsync("ann", 1);
        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal(["ann", "anne", "anne"], Deliveries.Select(delivery => delivery.Event.AccountId).Order());
    }

    [Fact]
    public async Task Restarted_group_handles_its_backlog_exactly_once()
    {
        await StartFairAsync();
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        await PublishAsync("ann", 10);
        await SoonAsync(async () => Assert.Equal([new("ann", 10, true)], await Groups.ListBacklogsAsync(Stream, "bank")));

        await Groups.RestartAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.ResumeKeyAsync(Stream, "bank", "ann");

        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal(Enumerable.Repeat(1L, 10), Deliveries.Select(delivery => delivery.Context.Generation));
    }

    [Fact]
    public async Task Backlog_is_still_handled_after_fair_scheduling_is_turned_off()
    {
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.FairnessKey = credited => credited.AccountId));
        var fair = await StartFairAsync(group => group.MinIdle = TimeSpan.FromSeconds(1));
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        await PublishAsync("ann", 10);
        await SoonAsync(async () => Assert.Equal([new("ann", 10, true)], await Groups.ListBacklogsAsync(Stream, "bank")));
        await fair.StopAsync();
        await Events.PublishAsync(new Credited("ann", 10));

        await StartHandlerAsync(group => group.MaxConcurrency = 1);
        await Groups.ResumeKeyAsync(Stream, "bank", "ann");

        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal(Enumerable.Range(0, 11), Deliveries.Select(delivery => (int)delivery.Event.Amount));
        Assert.All(Deliveries, delivery => Assert.Equal(1, delivery.Context.DeliveryCount));
        await SoonAsync(async () => Assert.Empty(await Groups.ListBacklogsAsync(Stream, "bank")));
    }

    [Fact]
    public async Task Instance_without_a_fairness_key_respects_the_pause_of_a_tenant()
    {
        await StartFairAsync();
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        await PublishAsync("ann", 10);
        await SoonAsync(async () => Assert.Equal([new("ann", 10, true)], await Groups.ListBacklogsAsync(Stream, "bank")));

        await StartHandlerAsync();
        await PublishAsync("bob", 20);

        await SoonAsync(() => Assert.Equal(20, CountOf("bob")));
        await HasStatusAsync(lag: 10, pending: 0);
        Assert.All(Deliveries, delivery => Assert.Equal("bob", delivery.Event.AccountId));
    }

    [Fact]
    public async Task Failing_event_published_before_fair_scheduling_delays_no_other_tenant()
    {
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId));
        await PublishAsync("ann", 5);
        await PublishAsync("bob", 5);
        OnEvent = (credited, _, _) => credited.AccountId == "ann"
            ? throw new RetryLaterException(s_long, RetryScope.FairnessKey)
            : Task.CompletedTask;

        await StartFairAsync(configureEvent: events => events.OrderingKey = credited => credited.AccountId);

        await SoonAsync(() => Assert.Equal(5, CountOf("bob")));
        await HasStatusAsync(lag: 4, pending: 1);
    }

    [Fact]
    public async Task Retries_of_a_tenant_do_not_starve_its_newer_events()
    {
        OnEvent = (credited, _, _) => credited.Amount < 3 ? throw new RetryLaterException(s_brief) : Task.CompletedTask;
        await StartFairAsync(group => group.MaxKeyRate = 10);

        await PublishAsync("ann", 5);

        await SoonAsync(() => Assert.Contains(Deliveries, delivery => delivery.Event.Amount == 4));
    }

    [Fact]
    public async Task Limit_and_pause_of_a_tenant_cover_all_streams_of_the_group()
    {
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        OnEvent = (_, _, token) => gate.Task.WaitAsync(token);
        await StartTwoStreamsAsync();
        await PublishAsync("ann", 1);
        await Eventually.TrueAsync(() => !Deliveries.IsEmpty, "the tenant is at its limit");

        await Events.PublishAsync(new Noted("ann"));
        await Events.PublishAsync(new Noted("bob"));
        await Eventually.TrueAsync(() => Notes.Contains("bob"), "another tenant is served");
        await Groups.PauseKeyAsync(Stream, "bank", "ann");
        gate.SetResult();
        await HasStatusAsync(lag: 0, pending: 0);
        await Events.PublishAsync(new Noted("cy"));
        await SoonAsync(() => Assert.Equal(["bob", "cy"], Notes));

        await Groups.ResumeKeyAsync("events:noted", "bank", "ann");
        await SoonAsync(() => Assert.Equal(["bob", "cy", "ann"], Notes));
    }

    [Fact]
    public async Task Hanging_tenant_uses_only_its_share_of_MaxGroupConcurrency()
    {
        OnEvent = (credited, _, token) => credited.AccountId == "ann" ? Task.Delay(s_long, Get<TimeProvider>(), token) : Task.CompletedTask;
        await StartFairAsync(group =>
        {
            group.MaxConcurrency = 200;
            group.MaxGroupConcurrency = 8;
        });

        await PublishAsync("ann", 50);
        await PublishAsync("bob", 20);

        await SoonAsync(() => Assert.Equal(20, CountOf("bob")));
        await HasStatusAsync(lag: 48, pending: 2);
    }

    [Fact]
    public async Task Events_published_before_fair_scheduling_was_enabled_keep_their_order()
    {
        await StartAsync();
        await PublishAsync("ann", 20);
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new IOException() : Task.CompletedTask;

        await StartFairAsync(group => group.RetryDelay = s_brief, events => events.OrderingKey = credited => credited.AccountId);

        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal([0, .. Enumerable.Range(0, 20)], Deliveries.Select(delivery => (int)delivery.Event.Amount));
    }

    [Fact]
    public async Task Events_without_their_key_stay_in_order_if_an_old_instance_reads_them_first()
    {
        await PublishToOldInstanceAsync(5);
        await PublishAsync("bob", 2);
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(s_brief) : Task.CompletedTask;

        await StartAsync(redis => redis
            .ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId)
            .AddHandler<Credited, Handler>("bank"));

        await HasStatusAsync(lag: 0, pending: 0);
        Assert.Equal([0, 0, 1, 2, 3, 4, 0, 1], Deliveries.Select(delivery => (int)delivery.Event.Amount));
    }

    [Fact]
    public async Task Unordered_events_do_not_block_each_other_if_an_old_instance_reads_them_first()
    {
        await PublishToOldInstanceAsync(5);
        OnEvent = (_, _, token) => Task.Delay(s_long, Get<TimeProvider>(), token);

        await StartHandlerAsync(group => group.DrainTimeout = TimeSpan.Zero);

        await SoonAsync(() => Assert.Equal(5, CountOf("ann")));
    }

    [Fact]
    public async Task Invalid_fair_scheduling_settings_are_rejected()
    {
        await Assert.ThrowsAsync<InvalidOperationException>(() => StartHandlerAsync(group => group.MaxKeyRate = 5));
        await Assert.ThrowsAsync<InvalidOperationException>(() => StartTwoStreamsAsync(new Partitions("four", 4)));
        await StartFairAsync(configureEvent: events =>
        {
            events.Partitions = new("four", 4);
            events.PartitionKey = credited => credited.AccountId == "bob" ? "other" : credited.AccountId;
        });

        foreach (var key in new[] { "bob", "a\0b", new string('x', 257) })
        {
            await Assert.ThrowsAsync<ArgumentException>(() => Events.PublishAsync(new Credited(key)));
        }
    }

    /// <summary>Lets a few seconds pass at most, after which the assertions must hold.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    /// <summary>Lets the handlers run that may start now, if the test controls them.</summary>
    protected virtual Task SettleAsync() => Task.CompletedTask;

    protected Task<IHost> StartFairAsync(
        Action<ConsumerGroupOptions>? configureGroup = null, Action<EventOptions<Credited>>? configureEvent = null)
        => StartAsync(redis => redis
            .ConfigureEvent<Credited>(events =>
            {
                events.FairnessKey = credited => credited.AccountId;
                configureEvent?.Invoke(events);
            })
            .AddHandler<Credited, Handler>("bank", group =>
            {
                group.DrainTimeout = TimeSpan.Zero;
                configureGroup?.Invoke(group);
            }));

    protected Task PublishAsync(string account, int count) => Store.WriteAsync(tx =>
    {
        for (var amount = 0; amount < count; amount++)
        {
            tx.Publish(new Credited(account, amount));
        }
    });

    protected int CountOf(string account) => Deliveries.Count(delivery => delivery.Event.AccountId == account);

    /// <summary>Publishes events without keys, and lets an instance that does not know their type read them.</summary>
    private async Task PublishToOldInstanceAsync(int count)
    {
        await StartAsync();
        await PublishAsync("ann", count);
        var old = await StartAsync(redis => redis
            .ConfigureEvent<Noted>(events => events.Stream = Stream)
            .AddHandler<Noted, Noter>("bank")
            .Services.AddSingleton(Notes));
        await old.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Noted("last"));
        await SoonAsync(() => Assert.Equal(["last"], Notes));
        await old.StopAsync();
    }

    private Task<IHost> StartTwoStreamsAsync(Partitions? ofSecond = null) => StartAsync(redis => redis
        .ConfigureEvent<Credited>(events => events.FairnessKey = credited => credited.AccountId)
        .ConfigureEvent<Noted>(events =>
        {
            events.FairnessKey = noted => noted.AccountId;
            events.Partitions = ofSecond;
            events.PartitionKey = ofSecond is null ? null : noted => noted.AccountId;
        })
        .AddHandler<Credited, Handler>("bank", group => group.MaxKeyConcurrency = 1)
        .AddHandler<Noted, Noter>("bank")
        .Services.AddSingleton(Notes));

    private Task HasStatusAsync(long lag, long pending) => SoonAsync(async () =>
    {
        var status = await Groups.DescribeAsync(Stream, "bank");
        Assert.Equal((lag, pending), (status?.Lag, status?.Pending));
    });

    private Task SoonAsync(Action assertions) => SoonAsync(() =>
    {
        assertions();
        return Task.CompletedTask;
    });

    [RedisName("noted")]
    public sealed record Noted(string AccountId);

    private sealed class Noter(ConcurrentQueue<string> notes) : IEventHandler<Noted>
    {
        public Task HandleAsync(Noted message, EventContext context, CancellationToken cancellationToken)
        {
            notes.Enqueue(message.AccountId);
            return Task.CompletedTask;
        }
    }
}
