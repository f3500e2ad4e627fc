using System.Collections.Concurrent;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>
/// The rule of docs/explanation/once.md, on Redis and in memory. With <c>isElsewhere</c>, accounts are not in the
/// event's partition.
/// </summary>
public abstract class FinalCommitCases : TestHosts
{
    private static readonly RedisTransactionOptions s_repeatable = new() { IsRepeatable = true };
    private static readonly Partitions s_accounts = new("accounts", 1024);

    private readonly ConcurrentQueue<bool> _results = [];
    private Func<EventContext, Task> _giveUp = _ => Task.CompletedTask;
    private Func<RecurringJobContext, Task> _job = _ => Task.CompletedTask;

    protected static TimeSpan Window => TimeSpan.FromHours(1);

    private IConsumerGroups Groups => Get<IConsumerGroups>();

    private IDeadLetters DeadLetters => Get<IDeadLetters>();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Fixed_handler_can_commit_an_event_that_failed_in_the_previous_version(bool isElsewhere)
    {
        OnEvent = async (_, context, token) =>
        {
            await Store.WriteAsync(tx => tx.Set("ann", new Account(-1)), s_repeatable, token);
            throw new PermanentFailureException("A bug.");
        };
        await StartBankAsync(isElsewhere);
        await HandleAsync(deadLetters: 1);

        OnEvent = (_, context, token) => context.CommitAsync(tx => tx.Set("ann", new Account(1)), token);
        await RequeueAsync();

        Assert.Equal(1, await BalanceAsync());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Transaction_sees_a_change_that_follows_an_earlier_read_of_its_handler(bool onlyReads)
    {
        var hasRead = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var hasChanged = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Account? seen = null;
        OnEvent = async (_, context, token) =>
        {
            await Store.GetAsync<Account>("ann", token);
            hasRead.TrySetResult();
            await hasChanged.Task;
            if (onlyReads)
            {
                seen = await Store.TransactAsync(tx => tx.GetAsync<Account>("ann"), token);
                return;
            }

            await context.CommitAsync(tx => CreditAsync(tx), token);
        };
        await StartBankAsync(isElsewhere: false);
        var handling = HandleAsync();
        await hasRead.Task.WaitAsync(Harness.Eventually.DefaultBound);

        await Store.WriteAsync(tx => tx.Set("ann", new Account(10)));
        hasChanged.SetResult();

        await handling;
        Assert.Equal(onlyReads ? new Account(10) : null, seen);
        Assert.Equal(onlyReads ? 10 : 11, await BalanceAsync());
    }

    [Fact]
    public async Task Job_waits_for_a_write_that_it_has_not_awaited()
    {
        _job = context =>
        {
            _ = context.CommitAsync(CreditSlowlyAsync);
            return Task.CompletedTask;
        };
        await StartJobAsync(isElsewhere: true);

        await Get<IRecurringJobs>().RunNowAsync("job");

        await SoonAsync(async () => Assert.Contains(
            (await Get<IRecurringJobs>().GetAsync("job"))!.History, run => run.Outcome == RecurringJobOutcome.Succeeded));
        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Task_that_outlives_its_handler_may_make_only_writes_declared_as_repeatable()
    {
        var gate = new TaskCompletionSource();
        var background = Task.CompletedTask;
        OnEvent = (_, _, _) =>
        {
            background = WriteLaterAsync();
            return Task.CompletedTask;
        };
        await StartBankAsync(isElsewhere: false);
        await HandleAsync();

        gate.SetResult();

        await Assert.ThrowsAsync<InvalidOperationException>(() => background);
        Assert.Equal(1, await BalanceAsync());

        async Task WriteLaterAsync()
        {
            await gate.Task;
            await CreditAsync(options: s_repeatable);
            await CreditAsync();
        }
    }

    [Fact]
    public async Task Transaction_function_that_cannot_be_awaited_is_rejected()
    {
        await StartAsync();
        Action<IRedisTransaction> asyncVoid = async tx => await CreditAsync(tx);
        Type[] types = [typeof(IRedisStore), typeof(EventContext), typeof(EventBatch<Credited>), typeof(IIdempotentRequest)];

        await Assert.ThrowsAsync<ArgumentException>(() => Store.WriteAsync(asyncVoid));
        await Assert.ThrowsAsync<ArgumentException>(() => Store.TransactAsync(tx => Task.FromResult(CreditAsync(tx))));
        foreach (var overloads in types.SelectMany(type => type.GetMethods().GroupBy(method => method.Name)))
        {
            var takesAction = overloads.SelectMany(method => method.GetParameters()).Any(p => p.ParameterType == asyncVoid.GetType());
            Assert.Equal(takesAction, overloads.Any(method => method.IsDefined(typeof(ObsoleteAttribute), inherit: false)));
        }
    }

    [Fact]
    public async Task Events_of_different_types_with_the_same_id_are_not_duplicates()
    {
        await StartAsync(redis => redis.ConfigureEvent<Credited>(events => events.Stream = Stream)
            .ConfigureEvent<Audited>(events => events.Stream = Stream)
            .AddHandler<Credited, Bookkeeper>("bank").AddHandler<Audited, Auditor>("bank"));

        await Events.PublishAsync(new Audited("first"), new() { EventId = "7" });
        await HandleAsync();

        Assert.Equal(2, await BalanceAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Empty_commit_still_suppresses_duplicates_within_the_window(bool isElsewhere)
    {
        OnEvent = async (_, context, token) => _results.Enqueue(await context.CommitAsync(async tx =>
        {
            if (await tx.GetAsync<Account>("ann") is not null)
            {
                await CreditAsync(tx, amount: -100);
            }
        }, token));
        await StartBankAsync(isElsewhere);
        await HandleAsync();
        await Store.WriteAsync(tx => tx.Set("ann", new Account(100)));

        await HandleAsync();
        Assert.Equal(100, await BalanceAsync());
        await UntilMarksHaveExpiredAsync();
        await HandleAsync();

        Assert.Equal([true, false, true], _results);
        Assert.Equal(0, await BalanceAsync());
    }

    [Theory]
    [InlineData("transaction")]
    [InlineData("publish")]
    [InlineData("schedule")]
    [InlineData("send")]
    public async Task Handler_write_that_bypasses_deduplication_throws_and_writes_nothing(string kind)
    {
        OnEvent = (_, _, token) => kind switch
        {
            "transaction" => CreditAsync(),
            "publish" => Events.PublishAsync(new Credited("bob"), token),
            "schedule" => Store.WriteAsync(tx => tx.Schedule(new Credited("bob"), TimeSpan.Zero), cancellationToken: token),
            _ => Store.WriteAsync(tx => tx.Broadcast(new Audited("sent")), cancellationToken: token),
        };
        await StartBankAsync(isElsewhere: false);

        await HandleAsync(deadLetters: 1);

        Assert.Matches("CommitAsync.*IsRepeatable", (await DeadLetters.ListAsync(Stream)).Items[0].Reason);
        Assert.Null(await BalanceAsync());
        Assert.All(Deliveries, delivery => Assert.Equal("ann", delivery.Event.AccountId));
    }

    [Fact]
    public async Task Reads_and_writes_declared_as_repeatable_run_on_every_attempt()
    {
        OnEvent = async (_, _, token) =>
        {
            await CreditAsync(options: s_repeatable);
            await Events.PublishAsync(new Audited("attempt"), new() { IsRepeatable = true }, token);
            Assert.Equal(new Account(3), await Store.TransactAsync(tx => tx.GetAsync<Account>("ann"), token));
        };
        await StartBankAsync(isElsewhere: false);

        await HandleAsync();

        Assert.Equal((3, 3), (Deliveries.Count, await BalanceAsync()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Event_is_not_retried_after_its_final_commit_and_later_writes_throw(bool isElsewhere)
    {
        ConcurrentQueue<Exception?> thrown = [];
        OnEvent = async (_, context, token) =>
        {
            await CreditAsync(context);
            thrown.Enqueue(await Record.ExceptionAsync(() => CreditAsync(context)));
            throw new PermanentFailureException("Too late.");
        };
        await StartBankAsync(isElsewhere);

        await HandleAsync();

        Assert.IsType<InvalidOperationException>(Assert.Single(thrown));
        Assert.Equal(1, await BalanceAsync());
        await Assert.ThrowsAsync<InvalidOperationException>(() => CreditAsync(new EventContext("made by a test")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Failure_callback_commits_once_and_does_not_mark_the_event_as_handled(bool isElsewhere)
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("No seat.");
        _giveUp = async context => _results.Enqueue(await context.CommitAsync(tx => CreditAsync(tx, "ann/refunds")));
        await StartBankAsync(isElsewhere);
        await HandleAsync(deadLetters: 1);
        await PassWindowAsync();
        await RequeueAsync(deadLetters: 1);

        OnEvent = (_, context, _) => CreditAsync(context);
        await RequeueAsync();

        Assert.Equal([true, false], _results);
        Assert.Equal((1, 1), (await BalanceAsync("ann/refunds"), await BalanceAsync()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Committed_event_never_becomes_a_dead_letter(bool isElsewhere)
    {
        OnEvent = (_, context, _) => CreditAsync(context);
        _giveUp = context => context.CommitAsync(tx => CreditAsync(tx, "ann/refunds"));
        await StartBankAsync(isElsewhere);
        await HandleAsync();

        OnEvent = (_, _, _) => throw new PermanentFailureException("The seat is taken.");
        await HandleAsync();

        Assert.Equal((2, null), (Deliveries.Count, await BalanceAsync("ann/refunds")));
    }

    [Theory]
    [InlineData("caught")]
    [InlineData("not awaited")]
    [InlineData("called again")]
    public async Task Failed_final_commit_fails_the_delivery_whatever_the_handler_does(string reaction)
    {
        OnEvent = async (_, context, token) =>
        {
            var commit = context.CommitAsync(tx => context.DeliveryCount == 1 ? throw new IOException() : CreditAsync(tx), token);
            if (reaction != "not awaited")
            {
                await Record.ExceptionAsync(() => commit);
            }
            if (reaction == "called again")
            {
                await Record.ExceptionAsync(() => context.CommitAsync(tx => CreditAsync(tx, amount: 100), token));
            }
        };
        await StartBankAsync(isElsewhere: false);

        await HandleAsync();

        Assert.Equal((2, 1), (Deliveries.Count, await BalanceAsync()));
    }

    [Fact]
    public async Task Delivery_waits_for_a_commit_that_its_handler_did_not_await()
    {
        OnEvent = (credited, context, token) =>
        {
            _ = context.CommitAsync(CreditSlowlyAsync, token);
            throw new PermanentFailureException("Timed out.");
        };
        _giveUp = context => context.CommitAsync(tx => CreditAsync(tx, "ann/refunds"));
        await StartBankAsync(isElsewhere: true);

        await HandleAsync();

        Assert.Equal((1, null), (await BalanceAsync(), await BalanceAsync("ann/refunds")));
    }

    [Fact]
    public async Task Commit_of_a_duplicate_returns_false_even_if_its_append_is_refused()
    {
        OnEvent = async (_, context, token) => _results.Enqueue(
            await context.CommitAsync(tx => tx.AppendAsync<Account>("ann", new Audited("opened"), expectedVersion: 0), token));
        await StartAsync(redis => Configure(redis, isElsewhere: false)
            .Record<Account>(record => record.StartsWith<Audited>(_ => new Account(1)))
            .AddHandler<Credited, Scripted>("bank"));

        await HandleAsync();
        await HandleAsync();

        Assert.Equal([true, false], _results);
    }

    [Fact]
    public async Task Commit_in_another_partition_throws_until_the_handler_declares_it()
    {
        OnEvent = (_, context, _) => CreditAsync(context);
        await StartAsync(redis => Configure(redis, isElsewhere: true));
        var undeclared = await StartBankAsync(isElsewhere: true, isDeclared: false);
        await HandleAsync(deadLetters: 1);
        Assert.Contains("CommitIn", (await DeadLetters.ListAsync(Stream)).Items[0].Reason, StringComparison.Ordinal);
        await undeclared.StopAsync();

        await StartBankAsync(isElsewhere: true);
        await RequeueAsync();

        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Changed_commit_partition_is_refused_until_the_group_is_restarted()
    {
        OnEvent = async (_, context, token) => _results.Enqueue(await context.CommitAsync(_ => { }, token));
        await StartAsync(redis => Configure(redis, isElsewhere: true));
        var first = await StartBankAsync(isElsewhere: true);
        await HandleAsync();
        await first.StopAsync();

        var changed = await StartBankAsync(isElsewhere: true, isDeclared: false, group => group.RetryDelay = TimeSpan.FromSeconds(1));
        await Events.PublishAsync(new Credited("ann"), new() { EventId = "7" });

        var consumers = changed.Services.GetRequiredService<DeploymentRoot>().Consumers;
        await SoonAsync(() => Task.Run(
            () => Assert.Contains(consumers.Findings, finding => finding.Description.Contains("RestartAsync", StringComparison.Ordinal))));
        Assert.Equal([true], _results);
        await Groups.RestartAsync(Stream, "bank", StartPosition.End);
        await HandleAsync(eventId: "8");
        Assert.Equal([true, true], _results);
    }

    [Fact]
    public async Task Handler_that_has_lost_its_event_cannot_commit_in_another_partition()
    {
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var failure = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        OnEvent = async (_, context, token) =>
        {
            started.SetResult();
            await Record.ExceptionAsync(() => Task.Delay(Timeout.Infinite, token));
            failure.SetResult(await Record.ExceptionAsync(() => CreditAsync(context)));
        };
        await StartBankAsync(isElsewhere: true);
        await Events.PublishAsync(new Credited("ann"));
        await started.Task.WaitAsync(TimeSpan.FromSeconds(30));

        await Groups.RestartAsync(Stream, "bank", StartPosition.End);

        Assert.IsAssignableFrom<OperationCanceledException>(await failure.Task.WaitAsync(TimeSpan.FromSeconds(30)));
        Assert.Null(await BalanceAsync());
    }

    [Fact]
    public void Commit_partition_must_follow_from_a_property_of_the_event()
    {
        var options = new ConsumerGroupOptions();

        Assert.Throws<ArgumentException>("partitionKey", () => options.CommitIn<Credited>(s_accounts, e => e.AccountId + "x"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Mark_of_a_give_up_handler_expires_after_its_event_is_handled(bool isElsewhere)
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("No seat.");
        _giveUp = context => CreditAsync(context);
        await StartBankAsync(isElsewhere);
        await HandleAsync(deadLetters: 1);

        // This version makes no commit, and must still let the mark expire.
        OnEvent = (_, _, _) => Task.CompletedTask;
        await RequeueAsync();
        await UntilMarksHaveExpiredAsync();

        OnEvent = (_, _, _) => throw new PermanentFailureException("No seat.");
        await HandleAsync(deadLetters: 1);
        Assert.Equal(2, await BalanceAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Group_with_the_name_of_a_deleted_group_commits_each_event_again(bool isElsewhere)
    {
        OnEvent = (_, context, _) => CreditAsync(context);
        await StartAsync(redis => Configure(redis, isElsewhere));
        var first = await StartBankAsync(isElsewhere);
        await HandleAsync();
        await first.StopAsync();

        Assert.True(await Groups.DeleteAsync(Stream, "bank"));
        await StartBankAsync(isElsewhere);

        await UntilFinishedAsync(deadLetters: 0);
        Assert.Equal(2, await BalanceAsync());
    }

    [Fact]
    public async Task Transactional_handler_takes_effect_once_for_each_event_id()
    {
        await StartAsync(redis => redis.AddHandler<Credited, Bookkeeper>("bank"));

        await HandleAsync();
        await HandleAsync();
        await HandleAsync(eventId: "8");

        Assert.Equal(2, await BalanceAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Final_commit_of_a_job_happens_once_for_each_occurrence(bool isElsewhere)
    {
        _job = async context =>
        {
            await Assert.ThrowsAsync<InvalidOperationException>(() => CreditAsync());
            var isApplied = await context.CommitAsync(tx => CreditAsync(tx));
            _results.Enqueue(isApplied);
            throw new RedisOutcomeUnknownException(new TimeoutException());
        };
        await StartJobAsync(isElsewhere);
        var jobs = Get<IRecurringJobs>();

        for (var runs = 1; runs <= 2; runs++)
        {
            await jobs.RunNowAsync("job");
            await SoonAsync(async () => Assert.Equal(
                runs, (await jobs.GetAsync("job"))!.History.Count(run => run.Outcome == RecurringJobOutcome.Succeeded)));
        }

        Assert.Equal([true, true], _results);
        Assert.Equal(2, await BalanceAsync());
        await SoonAsync(async () =>
        {
            await PassWindowAsync();
            await AssertNoMarksAsync();
        });
    }

    [Fact]
    public async Task Job_that_catches_the_failure_of_its_final_commit_has_failed()
    {
        _job = context => Record.ExceptionAsync(() => context.CommitAsync(_ => Task.FromException(new IOException("no rate")))).AsTask();
        await StartJobAsync(isElsewhere: false);

        await Get<IRecurringJobs>().RunNowAsync("job");

        await UntilOnlyRunIsAsync(RecurringJobOutcome.GivenUp, "IOException: no rate");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Job_succeeds_without_another_run_if_the_reply_to_its_final_commit_is_lost(bool atMostOnce)
    {
        var runs = 0;
        _job = context =>
        {
            runs++;
            return context.CommitAsync(tx => CreditAsync(tx));
        };
        await StartAsync(redis => Configure(redis, isElsewhere: false)
            .AddRecurringJob<Scripted>("job", "0 0 29 2 *", job => (job.AtMostOnce, job.RetryDelay) = (atMostOnce, default))
            .Services.InterceptCommits(LoseReplyAsync));

        await Get<IRecurringJobs>().RunNowAsync("job");

        await UntilOnlyRunIsAsync(RecurringJobOutcome.Succeeded, error: null);
        Assert.Equal((1, 1), (runs, await BalanceAsync()));

        static async Task<CommitOutcome> LoseReplyAsync(Commit commit, IStorage storage)
        {
            var outcome = await storage.CommitAsync(commit);
            var isFinal = commit.Writes.Keys.Any(address => address.Key.StartsWith("account:{", StringComparison.Ordinal));
            return outcome.IsApplied && isFinal ? throw new RedisOutcomeUnknownException(new TimeoutException()) : outcome;
        }
    }

    /// <summary>Runs assertions as soon as the background work is done.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    /// <summary>Advances time past the deduplication period.</summary>
    protected abstract Task PassWindowAsync();

    protected abstract Task AssertNoMarksAsync();

    /// <summary>Delays a commit, which makes it likely that a library that does not wait loses the write.</summary>
    protected abstract Task DelayCommitAsync();

    private async Task CreditSlowlyAsync(IRedisTransaction tx)
    {
        await DelayCommitAsync();
        await CreditAsync(tx);
    }

    private RedisCoordinationBuilder Configure(RedisCoordinationBuilder redis, bool isElsewhere)
    {
        redis.Services.AddSingleton(this);
        return redis.Record<Account>(record => record.Options.Partitions = isElsewhere ? s_accounts : null);
    }

    private Task<IHost> StartBankAsync(bool isElsewhere, bool isDeclared = true, Action<ConsumerGroupOptions>? configure = null)
        => StartAsync(redis => Configure(redis, isElsewhere).AddHandler<Credited, Scripted>("bank", group =>
        {
            group.MaxDeliveries = 3;
            group.RetryDelay = TimeSpan.FromMilliseconds(1);
            if (isElsewhere && isDeclared)
            {
                group.CommitIn<Credited>(s_accounts, credited => credited.AccountId);
            }
            configure?.Invoke(group);
        }));

    private Task<IHost> StartJobAsync(bool isElsewhere)
        => StartAsync(redis => Configure(redis, isElsewhere).AddRecurringJob<Scripted>("job", "0 0 29 2 *", job =>
        {
            job.RetryDelay = TimeSpan.Zero;
            if (isElsewhere)
            {
                job.CommitIn(s_accounts, "ann");
            }
        }));

    private Task UntilOnlyRunIsAsync(RecurringJobOutcome outcome, string? error) => SoonAsync(async () =>
    {
        var run = Assert.Single((await Get<IRecurringJobs>().GetAsync("job"))!.History);
        Assert.Equal((outcome, error), (run.Outcome, run.Error));
    });

    private Task UntilMarksHaveExpiredAsync() => SoonAsync(async () =>
    {
        await PassWindowAsync();
        await AssertNoMarksAsync();
    });

    /// <summary>Publishes an event, by default always with the same id, and waits until the group has finished it.</summary>
    private async Task HandleAsync(int deadLetters = 0, string eventId = "7")
    {
        await Events.PublishAsync(new Credited("ann"), new() { EventId = eventId });
        await UntilFinishedAsync(deadLetters);
    }

    private async Task RequeueAsync(int deadLetters = 0)
    {
        Assert.Equal(1, (await DeadLetters.RequeueAllAsync(Stream, filter: null, evenIfCompensated: true)).Count);
        await UntilFinishedAsync(deadLetters);
    }

    private Task UntilFinishedAsync(int deadLetters) => SoonAsync(async () =>
    {
        var status = await Groups.DescribeAsync(Stream, "bank");
        Assert.Equal((0, 0, deadLetters), (status?.Lag, status?.Pending, status?.DeadLetters));
    });

    private sealed class Scripted(FinalCommitCases test) : IEventHandler<Credited>, IGiveUpHandler<Credited>, IRecurringJob
    {
        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
        {
            test.Deliveries.Enqueue((message, context));
            return test.OnEvent(message, context, cancellationToken);
        }

        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => test._giveUp(context);

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => test._job(context);
    }

    private sealed class Auditor : ITransactionalHandler<Audited>
    {
        public Task HandleAsync(Audited message, IRedisTransaction tx, EventContext context) => CreditAsync(tx);
    }

    private sealed class Bookkeeper : ITransactionalHandler<Credited>
    {
        public Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context) => CreditAsync(tx);
    }
}
