using System.Collections.Concurrent;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Batch handlers, on Redis and in memory. An event id such as <c>a2</c> is a credit of 2 to the account <c>a</c>.</summary>
public abstract class BatchCases : TestHosts
{
    private readonly ConcurrentQueue<string> _batches = [];
    private readonly ConcurrentQueue<string> _givenUp = [];

    private protected Func<EventBatch<Credited>, Task> OnBatch { get; set; } = CommitAsync;

    [Fact]
    public async Task Waiting_events_form_one_batch_that_keeps_their_order()
    {
        await StartBankAsync();

        await HandleTogetherAsync("a1 b1 a2 c4 a3");

        Assert.Equal(["a1 b1 a2 c4 a3"], _batches);
        Assert.Equal((6, 1, 4), (await BalanceAsync("a"), await BalanceAsync("b"), await BalanceAsync("c")));
    }

    [Fact]
    public async Task Events_that_do_not_fit_into_a_batch_form_the_next_one()
    {
        await StartBankAsync(group => group.BatchSize = 3);

        await HandleTogetherAsync("a1 a2 a3 a4 a5");

        Assert.Equal(["a1 a2 a3", "a4 a5"], _batches);
    }

    [Fact]
    public async Task Batch_excludes_duplicate_and_already_handled_events()
    {
        await StartBankAsync();
        await HandleTogetherAsync("a1 a2");

        await HandleTogetherAsync("a2 a3 a3 b1 a1");
        await HandleTogetherAsync("a3 b1");
        await HandleTogetherAsync("b1");

        Assert.Equal(["a1 a2", "a3 b1"], _batches);
        Assert.Equal((6, 1), (await BalanceAsync("a"), await BalanceAsync("b")));
    }

    [Fact]
    public async Task Deduplication_state_of_a_batch_expires_after_the_configured_window()
    {
        await StartBankAsync();
        await HandleTogetherAsync("a1 a2");

        await PassWindowAsync();
        await HandleTogetherAsync("a1 a2");

        Assert.Equal(6, await BalanceAsync("a"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Events_of_a_failed_batch_are_retried_individually(bool ignoresFailure)
    {
        OnBatch = async batch =>
        {
            var committing = batch.CommitAsync(async tx =>
            {
                await CreditAllAsync(tx, batch);
                if (batch.Events.Any(credit => credit.Context.EventId == "a2"))
                {
                    throw new IOException();
                }
            });
            await (ignoresFailure && batch.Events.Count > 1 ? Task.WhenAny(committing) : (Task)committing);
        };
        await StartBankAsync(group => group.MaxDeliveries = 2);

        await HandleTogetherAsync("a1 a2 a4", deadLetters: 1);

        Assert.Equal(["a1 a2 a4", "a1", "a2", "a2", "a4"], _batches);
        Assert.Equal(["a2 after 2 deliveries"], _givenUp);
        Assert.Equal(5, await BalanceAsync("a"));
    }

    [Fact]
    public async Task Event_that_waits_for_a_retry_blocks_only_its_own_ordering_key()
    {
        OnBatch = batch => batch.Events[0].Context.EventId == "a1"
            ? throw new RetryLaterException(TimeSpan.FromDays(1))
            : CommitAsync(batch);
        await StartBankAsync();
        await DeliverTogetherAsync("a1 a2");
        await SoonAsync(() => Task.Run(() => Assert.Equal(["a1 a2", "a1"], _batches)));

        await DeliverTogetherAsync("a3 b1 b2");

        await SoonAsync(async () => Assert.Equal(3, await BalanceAsync("b")));
        Assert.Equal(["a1 a2", "a1", "b1 b2"], _batches);
    }

    [Fact]
    public async Task Batch_is_not_retried_after_its_handler_has_committed()
    {
        OnBatch = async batch =>
        {
            await CommitAsync(batch);
            throw new IOException();
        };
        await StartBankAsync();

        await HandleTogetherAsync("a1 a2");

        Assert.Equal(["a1 a2"], _batches);
        Assert.Equal(3, await BalanceAsync("a"));
    }

    [Fact]
    public async Task Batch_is_acknowledged_even_if_its_handler_commits_nothing()
    {
        OnBatch = _ => Task.CompletedTask;
        await StartBankAsync();

        await HandleTogetherAsync("a1 a2");

        Assert.Equal(["a1 a2"], _batches);
    }

    [Theory]
    [InlineData("a1", "a2")]
    [InlineData("a2", "a1")]
    public async Task Batch_commits_nothing_if_one_of_its_events_is_handled_meanwhile(string copied, string other)
    {
        bool? isApplied = null;
        OnBatch = async batch =>
        {
            if (batch.Events.Count == 1)
            {
                await CommitAsync(batch);
                return;
            }
            // Another instance handles a copy of one event.
            var context = batch.Events.Single(credit => credit.Context.EventId == copied).Context;
            var mark = Mark.Of(HashTag.Default, Stream, "credited", context);
            await Store.TransactAsync(tx =>
            {
                mark.Write((Transaction)tx, Mark.Handled);
                return CreditAsync(tx, "copy");
            }, new() { IsRepeatable = true });
            isApplied = await CommitAsync(batch);
        };
        await StartBankAsync();

        await HandleTogetherAsync("a1 a2");

        Assert.False(isApplied);
        Assert.Equal(["a1 a2", other], _batches);
        Assert.Equal((other[1] - '0', 1), (await BalanceAsync("a"), await BalanceAsync("copy")));
    }

    [Fact]
    public async Task Batch_commit_in_another_partition_throws_an_error_that_explains_the_fix()
    {
        await StartBankAsync(group => group.MaxDeliveries = 1, accounts: new Partitions("accounts", 1));

        await HandleTogetherAsync("a1 a2", deadLetters: 2);

        var letters = await Get<IDeadLetters>().ListAsync(Stream);
        Assert.All(letters.Items, letter => Assert.Contains("CommitIn", letter.Reason, StringComparison.Ordinal));
        Assert.Null(await BalanceAsync("a"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(1024)]
    public async Task Batch_commits_once_in_the_declared_partitions(int count)
    {
        var accounts = new Partitions("accounts", count);
        await StartBankAsync(group => group.CommitIn<Credited>(accounts, credit => credit.AccountId), accounts);

        await HandleTogetherAsync("a1 b1");
        await HandleTogetherAsync("a1 b1");

        Assert.Equal((1, 1), (await BalanceAsync("a"), await BalanceAsync("b")));
    }

    [Fact]
    public async Task Batch_handler_cannot_write_outside_the_batch_commit()
    {
        List<Exception?> refusals = [];
        OnBatch = async batch =>
        {
            var context = batch.Events[0].Context;
            refusals.Add(await Record.ExceptionAsync(() => CreditAsync(context)));
            refusals.Add(await Record.ExceptionAsync(() => CreditAsync()));
        };
        await StartBankAsync();

        await HandleTogetherAsync("a1 a2");

        Assert.Equal([true, true], refusals.Select(e => e?.Message.Contains("batch.CommitAsync", StringComparison.Ordinal)));
        Assert.Null(await BalanceAsync());
    }

    /// <summary>Runs assertions as soon as the background work is done.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    /// <summary>Lets the window for duplicates pass.</summary>
    protected abstract Task PassWindowAsync();

    protected Task<IHost> StartBankAsync(Action<ConsumerGroupOptions>? configure = null, Partitions? accounts = null)
        => StartAsync(redis =>
        {
            redis.Services.AddSingleton(this);
            redis.Record<Account>(record => record.Options.Partitions = accounts)
                .ConfigureEvent<Credited>(events => events.OrderingKey = credit => credit.AccountId)
                .AddBatchHandler<Credited, Bank>("bank", (group => group.RetryDelay = TimeSpan.FromMilliseconds(1)) + configure);
        });

    protected async Task HandleTogetherAsync(string ids, int deadLetters = 0)
    {
        await DeliverTogetherAsync(ids);
        await SoonAsync(async () =>
        {
            var status = await Get<IConsumerGroups>().DescribeAsync(Stream, "bank");
            Assert.Equal((0, 0, deadLetters), (status?.Lag, status?.Pending, status?.DeadLetters));
        });
    }

    private protected static Task<bool> CommitAsync(EventBatch<Credited> batch) => batch.CommitAsync(tx => CreditAllAsync(tx, batch));

    private static async Task CreditAllAsync(IRedisTransaction tx, EventBatch<Credited> batch)
    {
        foreach (var (credit, _) in batch.Events)
        {
            await CreditAsync(tx, credit.AccountId, credit.Amount);
        }
    }

    /// <summary>Publishes events in one commit, so that the group finds all of them at once.</summary>
    private Task DeliverTogetherAsync(string ids) => Store.WriteAsync(tx =>
    {
        foreach (var id in ids.Split(' '))
        {
            tx.Publish(new Credited(id[..1], id[1] - '0'), eventId: id);
        }
    });

    private sealed class Bank(BatchCases test) : IBatchHandler<Credited>, IGiveUpHandler<Credited>
    {
        public Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken)
        {
            test._batches.Enqueue(string.Join(' ', batch.Events.Select(credit => credit.Context.EventId)));
            return test.OnBatch(batch);
        }

        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
        {
            test._givenUp.Enqueue($"{context.EventId} after {context.DeliveryCount} deliveries");
            return Task.CompletedTask;
        }
    }
}
