using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Testing.Tests;

/// <summary>The behaviour that Redis and memory share.</summary>
public abstract class ConformanceCases : TestHosts
{
    private static readonly TimeSpan s_brief = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(45);
    private static readonly LeaseOptions s_longWait = new() { WaitTimeout = s_patience };
    private static readonly TimeSpan s_long = TimeSpan.FromHours(1);

    private IConsumerGroups Groups => Get<IConsumerGroups>();

    private IDeadLetters DeadLetters => Get<IDeadLetters>();

    [Fact]
    public async Task Concurrent_transactions_of_two_hosts_lose_no_update()
    {
        IHost[] hosts = [await StartAsync(), await StartAsync()];

        await Task.WhenAll(Enumerable.Range(0, 8).Select(async caller =>
        {
            for (var i = 0; i < 25; i++)
            {
                await CreditAsync(hosts[caller % 2].Services.GetRequiredService<IRedisStore>());
            }
        }));

        Assert.Equal(200, await BalanceAsync());
    }

    [Fact]
    public async Task Required_group_gets_earlier_events_even_if_its_handler_starts_at_the_end()
    {
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.RequiredGroups.Add("bank")));
        await Events.PublishAsync(new Credited("early"));
        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Lag: 1 }));

        await StartHandlerAsync(group => group.StartAt = StartPosition.End);

        await SoonAsync(() => Assert.Equal("early", Assert.Single(Deliveries).Event.AccountId));
    }

    [Fact]
    public async Task Required_group_that_already_exists_keeps_its_position()
    {
        await StartAsync();
        await Events.PublishAsync(new Credited("before the group"));
        await Groups.CreateAsync(Stream, "bank", StartPosition.End);
        await Events.PublishAsync(new Credited("waiting"));

        var publisher = await StoreAsync(redis => redis.ConfigureEvent<Credited>(events =>
        {
            events.RequiredGroups.Add("bank");
            events.RequiredGroups.Add("audit");
        }));
        await publisher.WriteAsync(tx => tx.Publish(new Credited("new")));

        // The groups are created in order, so the first has already been checked once the second exists.
        await SoonAsync(async () => Assert.True(await Groups.DescribeAsync(Stream, "audit") is { Lag: 3 }));
        Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Lag: 2 });
    }

    [Fact]
    public async Task Update_keeps_removes_or_replaces_the_time_to_live()
    {
        await StartAsync();
        await Store.WriteAsync(tx => tx.Set("kept", new Account(1), s_brief));
        await Store.WriteAsync(tx => tx.Set("kept", new Account(2), Timeout.InfiniteTimeSpan));
        await Store.WriteAsync(tx => tx.Set("code", new Account(1), TimeSpan.FromHours(1)));
        await Store.WriteAsync(tx => tx.Set("code", new Account(3), keepTimeToLive: true));
        await Store.WriteAsync(tx => tx.Set("brief", new Account(3), TimeSpan.FromHours(1)));
        await Store.WriteAsync(tx => tx.Set("brief", new Account(3), s_brief));

        await SoonAsync(async () => Assert.Null(await BalanceAsync("brief")));

        Assert.NotNull(await Get<DeploymentRoot>().Backend.Storage.TimeToLiveAsync("account:{default}:code"));
        Assert.Equal(2, await BalanceAsync("kept"));
    }

    [Theory]
    [InlineData(false, "z a b")]
    [InlineData(true, "b a z")]
    public async Task Index_is_paged_by_score_and_id_without_removed_records(bool descending, string expected)
    {
        var all = new OrderedIndex<Account, long>("all", account => account.Balance < 0 ? null : account.Balance);
        await StartAsync(redis => redis.Record<Account>(record => record.Index(all)));
        await Store.WriteAsync(tx =>
        {
            foreach (var (id, score) in new[] { ("b", 2), ("a", 2), ("z", 1), ("deleted", 3), ("removed", 0) })
            {
                tx.Set(id, new Account(score));
            }
        });
        await Store.WriteAsync(tx => tx.Delete<Account>("deleted"));
        await Store.WriteAsync(tx => tx.Set("removed", new Account(-1)));

        var query = descending ? Store.Query(all).Descending() : Store.Query(all);
        var first = await query.ToPageAsync(count: 2);
        var second = await query.ToPageAsync(count: 2, first.Next);

        Assert.Equal((expected, null), (string.Join(' ', first.Items.Concat(second.Items).Select(item => item.Key)), second.Next));
    }

    [Fact]
    public async Task Host_with_a_different_partition_count_is_rejected()
    {
        await StartAsync();
        await CreditAsync();
        ReleaseCheckOnlyWarns = true;
        var other = await StartAsync(redis => redis.Record<Account>(record => record.Options.Partitions = new("accounts", 4)));

        await Assert.ThrowsAsync<PartitionException>(() => CreditAsync(other.Services.GetRequiredService<IRedisStore>()));
    }

    [Fact]
    public async Task Each_group_gets_each_event_once_with_its_context()
    {
        await StartAsync();
        await Events.PublishAsync(new Credited("early"));
        await StartHandlerAsync();
        await StartHandlerAsync();
        await StartAsync(redis => redis
            .Configure(options => options.ApplicationName = "Late")
            .AddHandler<Credited, Handler>("late", group => group.StartAt = StartPosition.End));

        await Events.PublishAsync(new Credited("ann", 5),
            new() { EventId = "7", Headers = new Dictionary<string, string> { ["a"] = "b" } });

        await SoonAsync(() => Assert.Equal(["bank ann", "bank early", "late ann"],
            Deliveries.Select(delivery => $"{delivery.Context.Group} {delivery.Event.AccountId}").Order()));
        var (credited, context) = Deliveries.Single(delivery => delivery.Context.Group == "late");
        Assert.Equal((5, "7", "b", 1, $"{Stream}:{{default}}"),
            (credited.Amount, context.EventId, context.Headers["a"], context.DeliveryCount, context.Stream));
    }

    [Fact]
    public async Task Retry_delays_only_the_events_with_the_same_ordering_key()
    {
        OnEvent = (credited, _, _) => credited is ("ann", 1) ? throw new IOException() : Task.CompletedTask;
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId)
            .AddHandler<Credited, Handler>("bank", group => group.RetryDelay = group.MaxRetryDelay = s_long));

        await Store.WriteAsync(
            tx => Array.ForEach<Credited>([new("ann", 1), new("ann", 2), new("bob", 3), new("bob", 4)], e => tx.Publish(e)));

        await SoonAsync(() => Assert.Equal([1, 3, 4], Deliveries.Select(delivery => delivery.Event.Amount).Order()));
    }

    [Fact]
    public async Task Postponed_deliveries_and_outages_do_not_count_as_failed_attempts()
    {
        OnEvent = (_, context, _) => Deliveries.Count switch
        {
            1 => throw new RetryLaterException(s_brief),
            2 => throw new RedisOutcomeUnknownException(new TimeoutException()),
            _ => CreditAsync(context),
        };
        await StartHandlerAsync(group => (group.MaxDeliveries, group.RetryDelay) = (1, s_brief));

        await Events.PublishAsync(new Credited("ann"));

        await SoonAsync(async () => Assert.Equal(1, await BalanceAsync()));
        Assert.Equal([1, 1, 1], Deliveries.Select(delivery => delivery.Context.DeliveryCount));
    }

    [Theory]
    [InlineData(false, false, 2, 1, "failed in 2 deliveries, the last time with IOException: Jam")]
    [InlineData(true, false, 1, 1, "Never")]
    [InlineData(true, true, 1, 2, "Never; the give-up handler failed too, with IOException: Jam")]
    public async Task Event_becomes_a_dead_letter_after_its_last_failed_attempt(
        bool isPermanent, bool giveUpFails, int deliveries, int giveUps, string reason)
    {
        OnEvent = (_, _, _) => throw (isPermanent ? new PermanentFailureException("Never") : new IOException("Jam"));
        OnGiveUp = text =>
        {
            Notes.Enqueue(text);
            return giveUpFails ? throw new IOException("Jam") : Task.CompletedTask;
        };
        await StartHandlerAsync(group => (group.MaxDeliveries, group.RetryDelay) = (2, s_brief));

        await Events.PublishAsync(new Credited("ann"));

        await SoonAsync(async () => Assert.Single((await DeadLetters.ListAsync(Stream)).Items));
        var letter = (await DeadLetters.ListAsync(Stream)).Items[0];
        Assert.Equal((reason, deliveries, "bank", "ann"), (letter.Reason, letter.Deliveries, letter.Group, letter.Fields["accountId"]));
        Assert.Equal(deliveries, Deliveries.Count);
        Assert.Equal(Enumerable.Repeat(reason.Split(';')[0], giveUps), Notes);
    }

    [Fact]
    public async Task Dead_letters_are_paged_filtered_deleted_and_requeued_for_their_group()
    {
        OnEvent = (credited, context, _)
            => context.Group == "bank" ? throw new PermanentFailureException(credited.AccountId) : CreditAsync(context);
        await StartHandlerAsync(group => group.MaxConcurrency = 1);
        await StartAsync(redis => redis.Configure(options => options.ApplicationName = "Other").AddHandler<Credited, Handler>("other"));
        await Store.WriteAsync(tx => Array.ForEach(["ann", "bob", "cy"], id => tx.Publish(new Credited(id))));
        await SoonAsync(async () => Assert.Equal((3, 3), ((await DeadLetters.CountAsync(Stream)).Count, await BalanceAsync())));

        var first = await DeadLetters.ListAsync(Stream, count: 2);
        var last = Assert.Single((await DeadLetters.ListAsync(Stream, cursor: first.Next)).Items);
        Assert.Equal(["ann", "bob", "cy"], first.Items.Append(last).Select(letter => letter.Reason).Order());
        Assert.Equal(1, (await DeadLetters.CountAsync(Stream, new() { Reason = "BOB" })).Count);
        Assert.Equal(0, (await DeadLetters.CountAsync(Stream, new() { OlderThan = s_long })).Count);
        await Assert.ThrowsAsync<ArgumentException>(() => DeadLetters.ListAsync(Stream, cursor: "nonsense"));
        Assert.Equal(last.EntryId, (await DeadLetters.FindAsync(Stream, last.Id))!.EntryId);
        Assert.Equal((true, null), (await DeadLetters.DeleteAsync(Stream, last.Id), await DeadLetters.RequeueAsync(Stream, last.Id)));

        OnEvent = (_, context, _) => CreditAsync(context);
        Deliveries.Clear();
        Assert.Equal(2, (await DeadLetters.RequeueAllAsync(Stream, filter: null, evenIfCompensated: true)).Count);

        await SoonAsync(async () => Assert.Equal(5, await BalanceAsync()));
        Assert.Equal(["bank", "bank"], Deliveries.Select(delivery => delivery.Context.Group));
        Assert.Empty((await DeadLetters.ListAsync(Stream)).Items);
    }

    [Fact]
    public async Task Timers_fire_unless_they_are_replaced_or_cancelled()
    {
        await StartHandlerAsync();

        await Store.WriteAsync(tx =>
        {
            Array.ForEach(["replaced", "cancelled", "due"], key => tx.Schedule(new Credited(key), s_brief, key));
            tx.Schedule(new Credited("replaced"), s_long, "replaced");
            tx.CancelScheduled<Credited>("cancelled");
        });

        await SoonAsync(() => Assert.Equal(["due"], Deliveries.Select(delivery => delivery.Event.AccountId)));
        Assert.Equal(1, await Groups.CountScheduledAsync(Stream));
        await Store.WriteAsync(tx => tx.CancelScheduled<Credited>("replaced"));
        Assert.Equal(0, await Groups.CountScheduledAsync(Stream));
    }

    [Fact]
    public async Task Paused_group_keeps_its_events_and_degrades_the_health()
    {
        await StartAsync();
        Assert.False(await Groups.PauseAsync(Stream, "bank"));
        Assert.True(await Groups.CreateAsync(Stream, "bank", StartPosition.Beginning));
        Assert.True(await Groups.PauseAsync(Stream, "bank"));
        var health = (await StartHandlerAsync()).Services.GetRequiredService<HealthCheckService>();

        await Events.PublishAsync(new Credited("ann"));

        await SoonAsync(async () => Assert.True(await Groups.ListAsync() is [{ Group: "bank", IsPaused: true, Lag: 1, Pending: 0 }]));
        var checks = (await health.CheckHealthAsync()).Entries;
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Degraded), (checks["redis-coordination"].Status, checks["consumers"].Status));
        Assert.Empty(Deliveries);
        await Groups.ResumeAsync(Stream, "bank");
        await SoonAsync(() => Assert.Single(Deliveries));
    }

    [Fact]
    public async Task Only_a_new_group_logs_how_many_retained_events_it_will_handle()
    {
        const int Retained = 150;
        await StartAsync();
        await Store.WriteAsync(tx => Enumerable.Range(0, Retained).ToList().ForEach(number => tx.Publish(new Credited($"{number}"))));
        var log = new LogLines();

        await StartAsync(AddGroups);
        await SoonAsync(() => Assert.Equal(Retained, Deliveries.Count));
        await StartAsync(AddGroups);
        await Events.PublishAsync(new Credited("ann"));
        await SoonAsync(() => Assert.Equal(Retained + 2, Deliveries.Count));

        var line = Assert.Single(log.Lines, line => line.Text.Contains("is new", StringComparison.Ordinal));
        Assert.StartsWith($"Group renamed is new, and will handle up to {Retained} events", line.Text, StringComparison.Ordinal);

        void AddGroups(RedisCoordinationBuilder redis)
        {
            redis.Services.AddLogging(logging => logging.AddProvider(log));
            redis.AddHandler<Credited, Handler>("renamed");
            redis.AddHandler<Credited, Handler>("latest", group => group.StartAt = StartPosition.End);
        }
    }

    [Fact]
    public async Task Restarted_consumer_group_handles_its_events_again()
    {
        OnEvent = (_, context, _) => CreditAsync(context);
        await StartHandlerAsync();
        await Events.PublishAsync(new Credited("ann"));
        await SoonAsync(async () => Assert.Equal(1, await BalanceAsync()));

        Assert.Equal(1, await Groups.RestartAsync(Stream, "bank", StartPosition.Beginning));

        await SoonAsync(async () => Assert.Equal(2, await BalanceAsync()));
        Assert.Equal([0, 1], Deliveries.Select(delivery => delivery.Context.Generation));
    }

    [Fact]
    public async Task Waiters_get_a_lease_in_order_with_rising_tokens()
    {
        await StartAsync();
        var first = await Leases.AcquireAsync("door");
        Assert.Null(await Leases.TryAcquireAsync("door"));
        using var impatient = new CancellationTokenSource();
        // Calls that overlap have no order, so each waiter must be in the queue before the next one starts.
        var cancelled = Leases.AcquireAsync("door", s_longWait, impatient.Token);
        await UntilWaitingAsync("door", 1);
        var second = Leases.AcquireAsync("door", s_longWait);
        await UntilWaitingAsync("door", 2);
        var third = Leases.AcquireAsync("door", s_longWait);
        await UntilWaitingAsync("door", 3);
        await impatient.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        await UntilWaitingAsync("door", 2);

        await first.DisposeAsync();
        await (await second).DisposeAsync();
        await using var last = await third;

        Assert.InRange((await second).FencingToken, first.FencingToken + 1, last.FencingToken - 1);
        Assert.Equal((false, false, true), (first.IsHeld, first.LostToken.IsCancellationRequested, last.IsHeld));
    }

    [Fact]
    public async Task Lost_lease_goes_to_the_next_caller_and_its_transaction_is_rejected()
    {
        await StartAsync();
        await using var renewed = await Leases.AcquireAsync("renewed");
        await using var expired = await Leases.AcquireAsync("door", new LeaseOptions { Ttl = 5 * s_brief });
        var refused = Leases.TryAcquireAsync("renewed", new() { WaitTimeout = s_brief });
        var next = Leases.AcquireAsync("door", s_longWait);

        await LoseLeaseAsync("door", 5 * s_brief);
        await SoonAsync(() => Assert.True(expired.LostToken.IsCancellationRequested));

        await using var successor = await next;
        Assert.Null(await refused);
        await Assert.ThrowsAsync<LeaseLostException>(() => CreditAsync(options: new() { Leases = [expired] }));
        await CreditAsync(options: new() { Leases = [renewed, successor] });
        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Set_acquires_a_lease_again_that_expired_while_it_waited_for_another()
    {
        await StartAsync();
        var busy = await Leases.AcquireAsync("b");
        var options = new LeaseOptions { Ttl = 20 * s_brief, WaitTimeout = s_patience };
        var acquiring = Leases.AcquireAsync(["a", "b"], options);
        await Eventually.TrueAsync(async () => (await Get<ILeaseInspector>().DescribeAsync("b")).Waiting == 1, "the set waits");
        await LoseLeaseAsync("a", options.Ttl);
        var taking = Leases.AcquireAsync("a", s_longWait);
        await SoonAsync(() => taking.WaitAsync(Eventually.DefaultBound));
        var taken = await taking;

        await busy.DisposeAsync();
        await taken.DisposeAsync();

        await using var set = await acquiring;
        Assert.True(set["a"].FencingToken > taken.FencingToken);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Former_holder_commits_nothing_after_the_next_holder_has_read(bool readerThrows)
    {
        await StartAsync();
        var (former, next) = (new ExternalLease("door", 1), new ExternalLease("door", 2));
        await CreditAsync(options: new() { Leases = [former] });

        var thrown = await Record.ExceptionAsync(() => Store.TransactAsync(ReadAsync, new() { Leases = [next] }));

        Assert.Equal(readerThrows, thrown is not null);
        await Assert.ThrowsAsync<LeaseLostException>(() => CreditAsync(options: new() { Leases = [former] }));
        Assert.Equal(1, await BalanceAsync());

        async Task<Account?> ReadAsync(IRedisTransaction tx)
        {
            var account = await tx.GetAsync<Account>("ann");
            return readerThrows ? throw new IOException() : account;
        }
    }

    [Fact]
    public async Task Leases_of_different_kinds_with_the_same_name_do_not_fence_each_other()
    {
        await StartAsync();
        await using var writer = await Get<ISharedLeaseProvider>().Exclusive.AcquireAsync("door");
        await CreditAsync(options: new() { Leases = [new ExternalLease("door", long.MaxValue)] });

        await CreditAsync(options: new() { Leases = [writer] });

        Assert.Equal(2, await BalanceAsync());
    }

    [Fact]
    public async Task Transaction_waits_for_its_lock()
    {
        await StartAsync();
        var audit = await Leases.AcquireAsync("audit");

        var credit = CreditAsync(options: new() { Locks = ["audit"], Timeout = s_patience });

        // The call queues only after its first run.
        await Eventually.TrueAsync(async () => (await Get<ILeaseInspector>().DescribeAsync("audit")).Waiting == 1, "the call waits");
        Assert.Null(await BalanceAsync());
        await audit.DisposeAsync();
        await credit;
        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Readers_share_a_lease_and_a_semaphore_has_numbered_permits()
    {
        await StartAsync();
        var (locks, semaphore) = (Get<ISharedLeaseProvider>(), Get<ISemaphoreProvider>().WithPermits(2));

        ILease[] held = [await locks.Shared.AcquireAsync("a"), await locks.Shared.AcquireAsync("a"),
            await semaphore.AcquireAsync("a"), await semaphore.AcquireAsync("a")];

        Assert.Equal(held[0].FencingToken, held[1].FencingToken);
        Assert.Equal([0, 0, 1, 2], held.Select(lease => lease.Permit));
        Assert.Equal((null, null), (await locks.Exclusive.TryAcquireAsync("a"), await semaphore.TryAcquireAsync("a")));
        await Task.WhenAll(held.Select(lease => lease.DisposeAsync().AsTask()));
        await using var writer = await locks.Exclusive.AcquireAsync("a");
        Assert.Null(await locks.Shared.TryAcquireAsync("a"));
    }

    [Fact]
    public async Task Channel_delivers_committed_messages_in_order_despite_a_handler_failure()
    {
        await StartAsync();
        await StartAsync(redis => redis.AddChannelHandler<Audited, Handler>());

        await Get<IChannels>().BroadcastAsync(new Audited("first"));
        await Get<IChannels>().BroadcastAsync(new Audited("poison"));
        await Assert.ThrowsAsync<IOException>(() => Store.WriteAsync(tx =>
        {
            tx.Broadcast(new Audited("discarded"));
            return Task.FromException(new IOException());
        }));
        await Store.WriteAsync(tx => tx.Broadcast(new Audited("last")));

        await SoonAsync(() => Assert.Equal(["first", "last"], Notes));
    }

    [Fact]
    public async Task Each_occurrence_of_a_job_runs_on_one_host()
    {
        await StartAsync(redis => redis.AddRecurringJob<Handler>("tick", "* * * * * *"));
        await StartAsync(redis => redis.AddRecurringJob<Handler>("tick", "* * * * * *"));

        await SoonAsync(() => Assert.True(Occurrences.Count >= 2));

        Assert.Distinct(Occurrences);
        Assert.Contains((await Get<IRecurringJobs>().GetAsync("tick"))!.History, run => run.Outcome == RecurringJobOutcome.Succeeded);
    }

    [Fact]
    public async Task Each_rate_limit_partition_gets_the_full_limit()
    {
        await StartAsync();
        await using var limiter = Get<IRateLimiters>().CreatePartitioned<string>(
            new SlidingWindowLimit { Policy = "calls", PermitLimit = 2, Window = s_long, DecisionTimeout = TimeSpan.FromSeconds(5) },
            id => id);

        Assert.Equal((true, true, false, true),
            (await TryAsync("ann"), await TryAsync("ann"), await TryAsync("ann"), await TryAsync("bob")));

        async Task<bool> TryAsync(string id) => (await limiter.AcquireAsync(id)).IsAcquired;
    }

    [Fact]
    public async Task New_event_starts_before_retries_that_were_due_earlier()
    {
        const int Failing = 20;
        HashSet<long> failed = [];
        var publishedAt = 0;
        OnEvent = async (credited, _, token) =>
        {
            if (credited.AccountId == "failing" && failed.Add(credited.Amount))
            {
                throw new RetryLaterException(s_brief);
            }

            if (failed.Count == Failing && publishedAt == 0)
            {
                // The other retries become due while this one occupies the only worker.
                publishedAt = Deliveries.Count;
                await WaitForRetriesAsync(s_brief, token);
                await Store.WriteAsync(tx => tx.Publish(new Credited("new")), new() { IsRepeatable = true }, token);
            }
        };
        await StartHandlerAsync(group =>
        {
            group.MaxConcurrency = 1;
            group.BatchSize = 1;
        });

        await Store.WriteAsync(tx => Enumerable.Range(0, Failing).ToList().ForEach(amount => tx.Publish(new Credited("failing", amount))));

        await SoonAsync(() => Assert.Equal((2 * Failing) + 1, Deliveries.Count));
        Assert.Contains(Deliveries.Skip(publishedAt).Take(2), delivery => delivery.Event.AccountId == "new");
    }

    /// <summary>Lets a few seconds pass at most, after which the assertions must hold.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    /// <summary>Waits in a handler until the retries that were requested with a given delay are due.</summary>
    protected abstract Task WaitForRetriesAsync(TimeSpan delay, CancellationToken cancellationToken);

    /// <summary>Takes a lease from its holder, who notices this before the next caller gets the lease.</summary>
    protected abstract Task LoseLeaseAsync(string resource, TimeSpan ttl);

    [Fact]
    public async Task Running_group_starts_again_at_the_beginning_after_it_is_deleted()
    {
        await StartHandlerAsync();
        await Events.PublishAsync(new Credited("ann"));
        await SoonAsync(() => Assert.Single(Deliveries));

        Assert.True(await Groups.DeleteAsync(Stream, "bank"));

        await SoonAsync(() => Assert.Equal([0, 1], Deliveries.Select(delivery => delivery.Context.Generation)));
    }

    private Task UntilWaitingAsync(string lease, int count)
        => SoonAsync(async () => Assert.Equal(count, (await Get<ILeaseInspector>().DescribeAsync(lease)).Waiting));

    private Task SoonAsync(Action assertions) => SoonAsync(() =>
    {
        assertions();
        return Task.CompletedTask;
    });

    /// <summary>A lease of another system, whose holder never notices a loss.</summary>
    private sealed record ExternalLease(string Resource, long FencingToken) : ILease
    {
        public CancellationToken LostToken => CancellationToken.None;

        public TimeSpan Remaining => s_long;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
