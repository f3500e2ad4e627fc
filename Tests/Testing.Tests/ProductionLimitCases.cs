using System.Collections.Concurrent;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>The limits of Redis that the in-memory Redis also enforces, so that a wrong program fails its tests.</summary>
public abstract class ProductionLimitCases : TestHosts
{
    private static readonly TimeSpan s_brief = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_long = TimeSpan.FromHours(1);
    private static readonly Partitions s_four = new("four", 4);

    private IConsumerGroups Groups => Get<IConsumerGroups>();

    private IDeadLetters DeadLetters => Get<IDeadLetters>();

    private IEnumerable<long> Amounts => Deliveries.Select(delivery => delivery.Event.Amount);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Event_order_holds_across_instances(bool hasOnePartition)
    {
        FailFirstEvent();
        for (var host = 0; host < 2; host++)
        {
            await StartStuckAsync(events =>
            {
                events.OrderingKey = credited => credited.AccountId;
                events.Partitions = hasOnePartition ? new("one", 1) : null;
                events.PartitionKey = hasOnePartition ? _ => "all" : null;
            }, group => group.BatchSize = 1);
        }

        await PublishAsync(new("ann", 1), new("ann", 2), new("bob", 3));

        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Pending: 1, Lag: 1 }));
        await SoonAsync(() => Assert.Equal([1, 3], Amounts.Order()));
    }

    [Fact]
    public async Task Ordering_key_does_not_order_events_across_partitions()
    {
        FailFirstEvent();
        await StartStuckAsync(events =>
        {
            Partition(events);
            events.OrderingKey = _ => "all";
        });
        var other = Enumerable.Range(0, 100).Select(n => $"{n}").First(id => s_four.NumberOf(id) != s_four.NumberOf("ann"));

        await PublishAsync(new("ann", 1), new(other, 2));

        await SoonAsync(() => Assert.Equal([1, 2], Amounts.Order()));
    }

    [Fact]
    public async Task Partition_keeps_events_in_order_across_two_instances_despite_a_retry()
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new IOException() : Task.CompletedTask;
        for (var host = 0; host < 2; host++)
        {
            await StartAsync(redis => redis.ConfigureEvent<Credited>(Partition)
                .AddHandler<Credited, Handler>("bank", group => group.RetryDelay = s_brief));
        }

        await PublishAsync(new("ann", 1), new("ann", 2), new("ann", 3));

        await SoonAsync(() => Assert.Equal([1, 1, 2, 3], Amounts));
    }

    [Fact]
    public async Task One_failing_ordering_key_blocks_no_other_key()
    {
        FailFirstEvent();
        await StartStuckAsync(events => events.OrderingKey = credited => credited.AccountId, group => group.BatchSize = 1);

        await PublishAsync([.. Enumerable.Repeat(new Credited("ann", 1), 20), new("bob", 2)]);

        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Pending: 1, Lag: 19 }));
        Assert.Contains(2, Amounts);
    }

    [Fact]
    public async Task Large_events_behind_a_failing_event_stay_in_order_and_block_no_unrelated_event()
    {
        var large = new string('x', 200_000);
        FailFirstEvent();
        await StartStuckAsync(events => events.OrderingKey = credited => $"{credited.AccountId.Length}", group =>
        {
            group.RetryDelay = group.MaxRetryDelay = s_brief;
            group.MaxDeliveries = int.MaxValue;
        });

        await PublishAsync([.. Enumerable.Range(1, 30).Select(amount => new Credited(large, amount)), new("bob", 0)]);

        await SoonAsync(() => Assert.Equal([0, 1], Amounts.Distinct().Order()));
        OnEvent = (_, _, _) => Task.CompletedTask;
        await SoonAsync(() => Assert.Equal(Enumerable.Range(2, 29).Select(amount => (long)amount), Amounts.Where(amount => amount > 1)));
    }

    [Fact]
    public async Task Restart_keeps_a_retry_delay_requested_by_a_handler()
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw new RetryLaterException(s_long) : Task.CompletedTask;
        await StartAsync();
        var first = await StartHandlerAsync(group => group.MinIdle = s_brief);
        await PublishAsync(new Credited("ann"));
        await SoonAsync(() => Assert.Single(Deliveries));

        await first.StopAsync();
        await StartHandlerAsync(group => group.MinIdle = s_brief);
        await PublishAsync(new Credited("bob", 2));

        await SoonAsync(() => Assert.Equal(["ann", "bob"], Deliveries.Select(delivery => delivery.Event.AccountId)));
    }

    [Fact]
    public async Task Event_with_a_newer_version_keeps_its_place_until_an_instance_can_read_it()
    {
        await StartAsync(redis => Declare(redis, version: 1).AddHandler<Credited, Handler>("bank"));
        var newer = await StartAsync(redis => Declare(redis, version: 2));

        await newer.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Credited("ann", 1));
        await PublishAsync(new("ann", 2), new("bob", 3));

        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Pending: 0, Lag: 2, DeadLetters: 0 }));
        await UntilProblemAsync("'credited' of version 2");
        await StartAsync(redis => Declare(redis, version: 2).AddHandler<Credited, Handler>("bank"));
        await SoonAsync(() => Assert.Equal([3, 1, 2], Amounts));

        static RedisCoordinationBuilder Declare(RedisCoordinationBuilder redis, int version) => redis.ConfigureEvent<Credited>(events =>
        {
            events.OrderingKey = credited => credited.AccountId;
            events.Version = version;
            if (version == 2)
            {
                events.Upcast<Credited>(1, old => old);
            }
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Event_of_a_new_subtype_waits_for_an_instance_that_knows_it(bool hadSubtypes)
    {
        await (hadSubtypes ? StartPaymentsAsync<OldPayment>() : StartPaymentsAsync<PlainPayment>());
        var newer = await StartAsync(redis => redis.ConfigureEvent<NewPayment>(events => events.Name = "payment"));

        await newer.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Voucher(5));

        await UntilProblemAsync("with the subtype 'voucher'");
        await StartPaymentsAsync<NewPayment>();
        await SoonAsync(() => Assert.Equal([$"{new Voucher(5)}"], Notes));

        Task StartPaymentsAsync<T>()
            where T : class
            => StartAsync(redis => redis.ConfigureEvent<T>(events => events.Name = "payment")
                .AddHandler<T, Noter<T>>("bank").Services.AddSingleton(Notes));
    }

    [Fact]
    public async Task Event_with_a_new_enum_member_waits_for_an_instance_that_knows_it()
    {
        await StartShippingAsync<OldCarrier>();
        var newer = await StartAsync(redis => redis.ConfigureEvent<Shipped<NewCarrier>>(events => events.Name = "shipped"));
        var publisher = newer.Services.GetRequiredService<IEventPublisher>();

        await publisher.PublishAsync(new Shipped<NewCarrier>(NewCarrier.Drone));
        await publisher.PublishAsync(new Shipped<NewCarrier>(NewCarrier.Van));

        await UntilProblemAsync("with the enum member 'Drone'");
        await SoonAsync(() => Assert.Equal(["Shipped { Carrier = Van }"], Notes));
        await StartShippingAsync<NewCarrier>();
        await SoonAsync(() => Assert.Equal(["Shipped { Carrier = Van }", "Shipped { Carrier = Drone }"], Notes));
        Assert.Empty((await DeadLetters.ListAsync("events:shipped")).Items);

        Task StartShippingAsync<TCarrier>()
            => StartAsync(redis => redis.ConfigureEvent<Shipped<TCarrier>>(events => events.Name = "shipped")
                .AddHandler<Shipped<TCarrier>, Noter<Shipped<TCarrier>>>("bank").Services.AddSingleton(Notes));
    }

    [Fact]
    public async Task Group_skips_a_type_by_its_configured_name()
    {
        await StartAsync(redis => redis
            .ConfigureEvent<Audited>(events =>
            {
                events.Stream = Stream;
                events.Name = "checked";
            })
            .AddHandler<Credited, Handler>("bank", group => group.Skip<Audited>()));

        await Events.PublishAsync(new Audited("skipped"));

        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Pending: 0, Lag: 0, DeadLetters: 0 }));
    }

    [Fact]
    public async Task Group_skips_an_event_without_a_class_by_its_name()
    {
        await StartHandlerAsync(group => group.Skip("audited"));
        var other = await StartAsync(redis => redis.ConfigureEvent<Audited>(events => events.Stream = Stream));

        await other.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Audited("skipped"));

        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Pending: 0, Lag: 0, DeadLetters: 0 }));
    }

    [Fact]
    public async Task Events_of_an_unknown_type_become_dead_letters_after_one_wait()
    {
        const int Count = 100;
        await StartHandlerAsync(group => group.UnreadableTimeout = TimeSpan.FromSeconds(1));
        var other = await StoreAsync(redis => redis.ConfigureEvent<Audited>(events =>
        {
            events.Stream = Stream;
            events.OrderingKey = _ => "all";
        }));

        await other.WriteAsync(tx => Enumerable.Range(0, Count).ToList().ForEach(number => tx.Publish(new Audited($"{number}"))));

        await SoonAsync(async () => Assert.Equal(Count, (await Groups.DescribeAsync(Stream, "bank"))?.DeadLetters));
        Assert.All((await DeadLetters.ListAsync(Stream)).Items, letter => Assert.Equal("unknown event type 'audited'", letter.Reason));
    }

    [Fact]
    public async Task Stream_with_several_event_types_keeps_an_event_while_its_handler_restarts()
    {
        var old = await StartAsync(redis => Share(redis));
        await (await StartAsync(redis => Share(redis).AddHandler<Audited, Auditor>("bank"))).StopAsync();

        await Events.PublishAsync(new Audited("kept"));
        await Events.PublishAsync(new Credited("ann"));
        await SoonAsync(() => Assert.Single(Deliveries));
        await old.StopAsync();
        await StartAsync(redis => Share(redis).AddHandler<Audited, Auditor>("bank"));

        await SoonAsync(() => Assert.Equal(["kept"], Notes));

        RedisCoordinationBuilder Share(RedisCoordinationBuilder redis)
        {
            redis.Services.AddSingleton(Notes);
            return redis.ConfigureEvent<Credited>(events => events.Stream = Stream)
                .ConfigureEvent<Audited>(events => events.Stream = Stream)
                .AddHandler<Credited, Handler>("bank", group => group.MinIdle = s_brief);
        }
    }

    [Fact]
    public async Task Timers_with_the_same_due_time_fire_in_the_order_of_their_names()
    {
        await StartHandlerAsync(group => group.MaxConcurrency = 1);

        await Store.WriteAsync(
            tx => Array.ForEach(["warn", "close", "archive"], key => tx.Schedule(new Credited(key), DateTimeOffset.UnixEpoch, key)));

        await SoonAsync(() => Assert.Equal(["archive", "close", "warn"], Deliveries.Select(delivery => delivery.Event.AccountId)));
    }

    [Fact]
    public async Task Timer_fires_during_a_pause_and_can_then_no_longer_be_cancelled()
    {
        await StartAsync();
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.PauseAsync(Stream, "bank");
        await StartHandlerAsync();

        await Store.WriteAsync(tx => tx.Schedule(new Credited("ann"), s_brief, "key"));
        await SoonAsync(async () => Assert.Equal(0, await Groups.CountScheduledAsync(Stream)));
        await Store.WriteAsync(tx => tx.CancelScheduled<Credited>("key"));
        await Groups.ResumeAsync(Stream, "bank");

        await SoonAsync(() => Assert.Single(Deliveries));
    }

    [Fact]
    public async Task Host_cannot_inspect_a_stream_without_its_partition_configuration()
    {
        await StartAsync();
        var store = await StoreAsync(redis => redis.ConfigureEvent<Credited>(Partition).AddHandler<Credited, Handler>("bank"));
        await store.WriteAsync(tx => tx.Publish(new Credited("ann")));

        await Assert.ThrowsAsync<PartitionException>(() => DeadLetters.CountAsync(Stream));
        await Assert.ThrowsAsync<PartitionException>(() => Groups.DescribeAsync(Stream, "bank"));
    }

    [Fact]
    public async Task Recreated_consumer_group_gets_a_higher_generation_number()
    {
        await StartAsync();
        await PublishAsync(new Credited("ann"));
        await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning);
        await Groups.RestartAsync(Stream, "bank", StartPosition.Beginning);

        await Groups.DeleteAsync(Stream, "bank");
        await StartHandlerAsync();

        await SoonAsync(() => Assert.Equal(2, Assert.Single(Deliveries).Context.Generation));
    }

    [Fact]
    public async Task Fencing_token_exceeds_32_bits()
    {
        await StartAsync();

        await using var lease = await Leases.AcquireAsync("door");

        Assert.True(lease.FencingToken > uint.MaxValue);
    }

    [Fact]
    public async Task Lease_expires_after_its_host_is_disposed()
    {
        await StartAsync();
        var builder = TestHost.CreateBuilder();
        builder.AddRedisCoordination().NamedAfterHost();
        Connect(builder);
        using (var host = builder.Build())
        {
            await host.StartAsync();
            await host.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("door", new LeaseOptions { Ttl = 5 * s_brief });
            await host.StopAsync();
        }

        await SoonAsync(async () => Assert.Null((await Get<ILeaseInspector>().DescribeAsync("door")).Holder));
    }

    [Fact]
    public async Task Semaphores_and_shared_leases_are_independent()
    {
        await StartAsync();
        var semaphores = Get<ISemaphoreProvider>();
        var exclusive = Get<ISharedLeaseProvider>().Exclusive;

        await using var plain = await Leases.AcquireAsync("door");
        await using var writer = await exclusive.TryAcquireAsync("door");
        await using var first = await semaphores.WithPermits(1).TryAcquireAsync("door");
        await using var second = await semaphores.WithPermits(2).TryAcquireAsync("door");

        Assert.NotNull(writer);
        Assert.Equal((1, 2), (first?.Permit, second?.Permit));
    }

    [Theory]
    [InlineData("import")]
    [InlineData("import:{7}")]
    public async Task Inspector_sees_the_holder_and_the_waiters_of_each_kind_of_lease(string name)
    {
        await StartAsync();
        var inspector = Get<ILeaseInspector>();
        var shared = Get<ISharedLeaseProvider>();
        var semaphore = Get<ISemaphoreProvider>().WithPermits(1);
        var options = new LeaseOptions { WaitTimeout = TimeSpan.FromMinutes(1) };

        await InspectAsync(Leases, Leases, options);
        await InspectAsync(Leases, Leases, options with { UseNameAsKey = true });
        await InspectAsync(shared.Exclusive, shared.Shared, options);
        await InspectAsync(shared.Shared, shared.Exclusive, options);
        await InspectAsync(semaphore, semaphore, options);

        async Task InspectAsync(ILeaseProvider holding, ILeaseProvider waiting, LeaseOptions chosen)
        {
            var held = await holding.AcquireAsync(name, chosen);
            var next = waiting.AcquireAsync(name, chosen);
            await Eventually.TrueAsync(async () => (await inspector.DescribeAsync(name)).Waiting == 1, "the second caller waits");
            var status = await inspector.DescribeAsync(name);
            Assert.NotNull(status.Holder);
            Assert.NotEqual("external", status.Holder);
            Assert.Equal(holding == Leases ? held.FencingToken : null, status.FencingToken);
            Assert.InRange(status.ExpiresIn!.Value, TimeSpan.Zero, chosen.Ttl);

            await held.DisposeAsync();
            var last = await next;
            await last.DisposeAsync();
            Assert.Equal(new LeaseStatus(name, null, null, null, 0, last.FencingToken), await inspector.DescribeAsync(name));
        }
    }

    [Fact]
    public async Task Id_with_an_unpaired_surrogate_is_rejected()
    {
        await StartAsync();

        await Assert.ThrowsAsync<ArgumentException>(() => Store.WriteAsync(tx => tx.Set("😀"[..1], new Account(1))));
        await Store.WriteAsync(tx => tx.Set("😀", new Account(1)));

        Assert.Equal(1, await BalanceAsync("😀"));
    }

    [Fact]
    public async Task Index_orders_by_exact_score_and_then_by_the_bytes_of_the_id()
    {
        (string Id, double Score)[] sorted = [("B", 0), ("a", 0), ("b", -0.0), ("\uffee", 0), ("😀", 0), ("y", 0.3), ("x", 0.1 + 0.2)];
        var all = new OrderedIndex<Account, double>("all", account => sorted[account.Balance].Score);
        await StartAsync(redis => redis.Record<Account>(record => record.Index(all)));
        await Store.WriteAsync(tx =>
        {
            foreach (var (number, entry) in sorted.Index().Reverse())
            {
                tx.Set(entry.Id, new Account(number));
            }
        });

        string? cursor = null;
        foreach (var (id, _) in sorted)
        {
            var page = await Store.Query(all).ToPageAsync(count: 1, cursor);
            Assert.Equal(id, Assert.Single(page.Items).Key);
            cursor = page.Next;
        }
    }

    [Fact]
    public async Task Slow_subscriber_is_notified_of_lost_messages_when_its_buffer_overflows()
    {
        await StartAsync(redis => redis.ConfigureChannel<Audited>(channel => channel.Capacity = 2));
        var subscriber = new SlowSubscriber(Get<TimeProvider>());
        await using var subscription = await Get<IChannels>().SubscribeAsync(subscriber);

        await Store.WriteAsync(tx => Enumerable.Range(0, 100).ToList().ForEach(n => tx.Broadcast(new Audited($"{n}"))));

        await SoonAsync(() => Assert.Equal(100, subscriber.Handled + subscriber.Dropped));
        Assert.True(subscriber.Dropped > 0);
    }

    [Fact]
    public async Task Rate_limit_counts_the_calls_of_all_hosts()
    {
        var limit = new SlidingWindowLimit { Policy = "calls", PermitLimit = 3, Window = s_long, DecisionTimeout = TimeSpan.FromSeconds(5) };
        await using var one = (await StartAsync()).Services.GetRequiredService<IRateLimiters>().Create(limit, "ann");
        await using var other = (await StartAsync()).Services.GetRequiredService<IRateLimiters>().Create(limit, "ann");

        Assert.True((await one.AcquireAsync(2)).IsAcquired);

        Assert.False((await other.AcquireAsync(2)).IsAcquired);
    }

    /// <summary>Lets a few seconds pass at most, after which the assertions must hold.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    private Task UntilProblemAsync(string text) => Eventually.TrueAsync(
        () => Get<DeploymentRoot>().Consumers.Findings.Any(finding => finding.Description.Contains(text, StringComparison.Ordinal)),
        $"the first host reports: {text}");

    private static void Partition(EventOptions<Credited> events)
    {
        events.Partitions = s_four;
        events.PartitionKey = credited => credited.AccountId;
    }

    private void FailFirstEvent() => OnEvent = (credited, _, _) => credited.Amount == 1 ? throw new IOException() : Task.CompletedTask;

    /// <summary>Starts a consumer that does not retry a failed event during the test.</summary>
    private Task<IHost> StartStuckAsync(Action<EventOptions<Credited>> configureEvent, Action<ConsumerGroupOptions>? configureGroup = null)
        => StartAsync(redis => redis.ConfigureEvent(configureEvent).AddHandler<Credited, Handler>("bank", group =>
        {
            group.RetryDelay = group.MaxRetryDelay = group.MinIdle = s_long;
            configureGroup?.Invoke(group);
        }));

    private async Task PublishAsync(params Credited[] events)
    {
        foreach (var credited in events)
        {
            await Events.PublishAsync(credited);
        }
    }

    private Task SoonAsync(Action assertions) => SoonAsync(() =>
    {
        assertions();
        return Task.CompletedTask;
    });

    public sealed class Auditor(ConcurrentQueue<string> notes) : IEventHandler<Audited>
    {
        public Task HandleAsync(Audited message, EventContext context, CancellationToken cancellationToken)
        {
            notes.Enqueue(message.Note);
            return Task.CompletedTask;
        }
    }

    private sealed class SlowSubscriber(TimeProvider clock) : IChannelHandler<Audited>
    {
        public long Handled { get; private set; }

        public long Dropped { get; private set; }

        public async Task HandleAsync(Audited message, CancellationToken cancellationToken)
        {
            await Task.Delay(s_brief, clock, cancellationToken);
            Handled++;
        }

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        {
            Dropped += gap.Dropped;
            return Task.CompletedTask;
        }
    }

    [RedisName("plain-payment")]
    public record PlainPayment(int Amount);

    [RedisName("old-payment")]
    [JsonDerivedType(typeof(Card), "card")]
    public abstract record OldPayment(int Amount);

    public sealed record Card(int Amount) : OldPayment(Amount);

    [JsonDerivedType(typeof(NewCard), "card")]
    [JsonDerivedType(typeof(Voucher), "voucher")]
    public abstract record NewPayment(int Amount);

    public sealed record NewCard(int Amount) : NewPayment(Amount);

    public sealed record Voucher(int Amount) : NewPayment(Amount);

    private sealed class Noter<T>(ConcurrentQueue<string> notes) : IEventHandler<T>
        where T : class
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            notes.Enqueue($"{message}");
            return Task.CompletedTask;
        }
    }

    private sealed record Shipped<TCarrier>(TCarrier Carrier);

    private enum OldCarrier
    {
        Van,
    }

    private enum NewCarrier
    {
        Van,
        Drone,
    }
}
