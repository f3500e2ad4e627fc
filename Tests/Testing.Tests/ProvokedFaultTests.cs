using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the faults that memory causes on purpose, where Redis would cause them only by chance.</summary>
[Trait("Speed", "Fast")]
public sealed class ProvokedFaultTests : TestHosts
{
    private static readonly Partitions s_four = new("four", 4);

    private readonly InMemoryRedis _redis = new(new TestClock());
    private readonly TaskCompletionSource _blocked = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _released = new();

    private IEnumerable<long> Amounts => Deliveries.Select(delivery => delivery.Event.Amount);

    [Fact]
    public async Task Partitions_reuse_entry_ids()
    {
        await StartAsync(Partition);
        var other = Enumerable.Range(0, 100).Select(n => $"{n}").First(id => s_four.NumberOf(id) != s_four.NumberOf("ann"));
        await Events.PublishAsync(new Credited("ann", 1));
        await Events.PublishAsync(new Credited(other, 2));

        await StartAsync(redis =>
        {
            Partition(redis);
            redis.AddHandler<Credited, Handler>("bank", group => group.MaxConcurrency = 1);
        });
        await _redis.WaitUntilIdleAsync();

        Assert.Equal([1, 2], Amounts.Order());
        Assert.Single(Deliveries.Select(delivery => delivery.Context.EntryId).Distinct());

        static void Partition(RedisCoordinationBuilder redis) => redis.ConfigureEvent<Credited>(events =>
        {
            events.Partitions = s_four;
            events.PartitionKey = credited => credited.AccountId;
        });
    }

    [Fact]
    public async Task Delayed_duplicate_arrives_after_later_events_with_the_same_ordering_key()
    {
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId)
            .AddHandler<Credited, Handler>("bank"));

        await Events.PublishAsync(new Credited("ann", 1));
        await Events.PublishAsync(new Credited("ann", 2));
        await _redis.WaitUntilIdleAsync();
        _redis.Redeliver<Credited>();
        await _redis.WaitUntilIdleAsync();

        Assert.Equal([1, 2, 1, 2], Amounts);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_repeatable_writes_run_again_when_a_handler_fails_after_each_write(
        bool writesToOtherPartition)
    {
        OnEvent = async (_, context, token) =>
        {
            await NoteFailureAsync("repeatable",
                Store.TransactAsync(tx => AddOneAsync(tx, "repeatable"), new() { IsRepeatable = true }, token));
            await NoteFailureAsync("final", context.CommitAsync(tx => AddOneAsync(tx, "final"), token));
        };
        await StartAsync(redis => redis.Record<Account>(record => record.Options.Partitions = writesToOtherPartition ? s_four : null)
            .AddHandler<Credited, Handler>("bank", group =>
            {
                group.MaxDeliveries = 1;
                if (writesToOtherPartition)
                {
                    group.CommitIn<Credited>(s_four, credited => credited.AccountId);
                }
            }));
        _redis.FailAfterEachWrite = true;

        await Events.PublishAsync(new Credited("final"));
        await _redis.WaitUntilIdleAsync();

        Assert.Equal(["repeatable", "final"], Notes.Distinct());
        Assert.Equal(1, await BalanceAsync("final"));
        Assert.True(await BalanceAsync("repeatable") > 1);
        Assert.True(await Get<IConsumerGroups>().DescribeAsync(Stream, "bank") is { Pending: 0, DeadLetters: 0 });

        static async Task AddOneAsync(IRedisTransaction tx, string id)
            => tx.Set(id, new Account(((await tx.GetAsync<Account>(id))?.Balance ?? 0) + 1));

        // Notes only failures that follow the write itself, and not one of the library's own.
        async Task NoteFailureAsync(string id, Task write)
        {
            await write.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            if (write.IsFaulted && await BalanceAsync(id) is not null)
            {
                Notes.Enqueue(id);
            }
            await write;
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Advancing_the_clock_wakes_a_handler_at_the_end_of_each_delay(bool isCancellable)
    {
        var start = _redis.Clock.GetUtcNow();
        OnEvent = async (_, _, token) =>
        {
            for (var step = 0; step < 2; step++)
            {
                await Task.Delay(TimeSpan.FromSeconds(2), _redis.Clock, isCancellable ? token : default);
                Notes.Enqueue($"{(_redis.Clock.GetUtcNow() - start).TotalSeconds}");
            }
        };
        await StartHandlerAsync();
        await Events.PublishAsync(new Credited("ann"));

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Equal(["2", "4"], Notes);
    }

    [Fact]
    public async Task Sleeping_handler_is_cancelled_at_its_timeout()
    {
        var start = _redis.Clock.GetUtcNow();
        OnEvent = (_, _, token) => Task.Delay(TimeSpan.FromHours(1), _redis.Clock, token);
        await StartHandlerAsync(group =>
        {
            group.HandlerTimeout = TimeSpan.FromSeconds(5);
            group.MaxDeliveries = 1;
        });
        await Events.PublishAsync(new Credited("ann"));

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Equal(start.AddSeconds(5), Assert.Single(_redis.DeadLetters()).At);
    }

    [Fact]
    public async Task Advancing_the_clock_stops_at_the_time_limit_of_a_sleeping_job()
    {
        OnJob = token => Task.Delay(TimeSpan.FromHours(5), _redis.Clock, token);
        await StartAsync(redis => redis.AddRecurringJob<Handler>("report", "0 1 * * *", job => job.TimeLimit = TimeSpan.FromMinutes(1)));

        await _redis.AdvanceAsync(TimeSpan.FromHours(2));

        var status = await Get<IRecurringJobs>().GetAsync("report");
        Assert.Equal([1, 1, 1], status!.History.Select(run => run.Duration!.Value.TotalMinutes));
    }

    [Fact]
    public async Task Cancelled_job_stops_before_the_clock_advances()
    {
        OnJob = token => Task.Delay(TimeSpan.FromSeconds(15), _redis.Clock, token);
        await StartAsync(redis => redis.AddRecurringJob<Handler>("report", "0 1 * * *"));
        await _redis.AdvanceAsync(TimeSpan.FromHours(1));

        await Get<IRecurringJobs>().CancelAsync("report");
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        var run = Assert.Single((await Get<IRecurringJobs>().GetAsync("report"))!.History);
        Assert.Equal((RecurringJobOutcome.Cancelled, TimeSpan.Zero), (run.Outcome, run.Duration));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Handler_is_busy_until_it_awaits_its_delay(bool hasGivenUpOnce)
    {
        OnEvent = (_, _, token) =>
        {
            var delay = Task.Delay(TimeSpan.FromHours(1), _redis.Clock, token);
            if (hasGivenUpOnce)
            {
                using var givingUp = new CancellationTokenSource();
                _ = delay.WaitAsync(givingUp.Token);
                givingUp.Cancel();
            }

            Block();
            return delay;
        };
        await StartHandlerAsync();

        await Events.PublishAsync(new Credited("ann"));

        await AssertBusyWhileBlockedAsync();
    }

    [Fact]
    public async Task Waiting_for_idle_includes_timers_that_fire_on_another_thread()
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(1), _redis.Clock);
        timeout.Token.Register(Block);

        var advancing = Task.Run(() => ((TestClock)_redis.Clock).Advance(TimeSpan.FromSeconds(1)));

        await AssertBusyWhileBlockedAsync();
        await advancing;
    }

    [Fact]
    public async Task Waiting_for_idle_includes_the_cancellation_of_a_lost_lease()
    {
        await StartHandlerAsync();
        await _redis.WaitUntilIdleAsync();
        await using var lease = await Get<ILeaseProvider>().AcquireAsync("report");
        lease.LostToken.Register(Block);

        _redis.LoseLeases("report");

        await AssertBusyWhileBlockedAsync();
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private void Block()
    {
        _blocked.SetResult();
        _released.Task.Wait(Eventually.DefaultBound);
    }

    private async Task AssertBusyWhileBlockedAsync()
    {
        await _blocked.Task.WaitAsync(Eventually.DefaultBound);
        var idle = _redis.WaitUntilIdleAsync();
        var wasIdle = idle.IsCompleted;
        _released.SetResult();
        await idle;
        Assert.False(wasIdle);
    }
}
