using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Cases;

/// <summary>Tests event handlers and their transactions on every topology.</summary>
public abstract class HandlerCases(IRedisFixture redis) : HandlerTestBase(redis)
{
    [Fact]
    public async Task Each_delivery_has_its_own_scope_and_its_headers()
    {
        ConcurrentBag<(Handler Handler, EventContext Context)> seen = [];
        await using var host = await StartAsync(new Script((handler, _, context) =>
        {
            seen.Add((handler, context));
            return Task.CompletedTask;
        }));

        await host.Store.WriteAsync(tx => Enumerable.Range(0, 8).ToList().ForEach(
            i => tx.Publish(new Credited("a"), new Dictionary<string, string> { ["tenant"] = $"{i}" })));

        await UntilHandledAsync(host, () => seen.Count == 8);
        Assert.Equal(8, seen.Select(delivery => delivery.Handler).Distinct().Count(handler => handler.IsDisposed));
        Assert.Equal("01234567", string.Concat(seen.Select(delivery => delivery.Context.Headers["tenant"]).Order()));
    }

    [Fact]
    public async Task Transactions_of_a_handler_commit_once_and_repeat_their_results()
    {
        var partitions = new Partitions("accounts", 4);
        ConcurrentQueue<(long, long, long)> results = [];
        await using var host = await StartAsync(new Script(async (handler, _, context) =>
        {
            var first = await handler.Store.TransactAsync(tx => tx.CreditAsync("a", 1));
            FailIn(1);
            var second = await handler.Store.TransactAsync(tx => tx.CreditAsync("a", 10));
            await handler.Events.PublishAsync(new Audited("in another partition"));
            FailIn(2);
            results.Enqueue((first, second, await handler.Store.TransactAsync(tx => tx.CreditAsync("b", 100))));
            FailIn(3);

            void FailIn(int delivery) => ArgumentOutOfRangeException.ThrowIfEqual(context.DeliveryCount, delivery);
        }), partitions);

        await host.Events.PublishAsync(new Credited("a"), new PublishOptions { EventId = "once" });
        await Eventually.TrueAsync(() => results.Count == 2, "the fourth delivery succeeds");
        await host.Events.PublishAsync(new Credited("a"), new PublishOptions { EventId = "once" });
        await Eventually.TrueAsync(() => results.Count == 4, "the duplicate is handled");

        Assert.All(results, result => Assert.Equal((1, 11, 100), result));
        Assert.Equal((11, 100), (await host.Store.BalanceAsync("a"), await host.Store.BalanceAsync("b")));
        Assert.Equal(1, await host.Database.StreamLengthAsync($"events:{_name}-audited:{{default}}"));
    }

    [Fact]
    public async Task Retry_may_take_another_path_to_the_same_record()
    {
        var hasEnded = false;
        await using var host = await StartAsync(new Script(async (handler, _, context) =>
        {
            if (context.DeliveryCount is 1 or 4)
            {
                await handler.Store.TransactAsync(tx => tx.CreditAsync("a", 1));
            }
            if (context.DeliveryCount > 1)
            {
                await handler.Store.TransactAsync(tx => tx.CreditAsync("a", 10));
            }
            hasEnded = context.DeliveryCount == 4 ? true : throw new FormatException();
        }));

        await host.Events.PublishAsync(new Credited("a"));

        await UntilHandledAsync(host, () => hasEnded);
        Assert.Equal(11, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Retry_of_a_loop_deletes_the_records_that_are_left()
    {
        var hasEnded = false;
        await using var host = await StartAsync(new Script(async (handler, _, context) =>
        {
            var id = context.DeliveryCount == 1 ? "a" : "b";
            await handler.Store.WriteAsync(tx => tx.Delete<Account>(id));
            hasEnded = context.DeliveryCount == 2 ? true : throw new FormatException();
        }));
        await host.Store.TransactAsync(tx => tx.CreditAsync("b", 1));

        await host.Events.PublishAsync(new Credited("a"));

        await UntilHandledAsync(host, () => hasEnded);
        Assert.Null(await host.Store.GetAsync<Account>("b"));
    }

    [Fact]
    public async Task Mistakes_that_compile_lose_no_change()
    {
        await using var host = await StartAsync(new Script((_, _, _) => Task.CompletedTask));

        await host.Store.WriteAsync(async tx => await tx.CreditAsync("a", 1));

        Assert.Equal(1, await host.Store.BalanceAsync("a"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => host.Store.TransactAsync(_ => host.Store.GetAsync<Account>("a")));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => host.Events.ScheduleAsync(new Credited("a"), Timeout.InfiniteTimeSpan));
    }

    [Fact]
    public async Task One_function_commits_once_for_each_step_name()
    {
        var hasEnded = false;
        await using var host = await StartAsync(new Script(async (handler, _, context) =>
        {
            var amount = context.DeliveryCount == 1 ? 1 : 10;
            await handler.Store.TransactAsync(tx => tx.CreditAsync("a", amount), new TransactionOptions { Step = $"{amount}" });
            hasEnded = context.DeliveryCount == 3 ? true : throw new FormatException();
        }));

        await host.Events.PublishAsync(new Credited("a"));

        await UntilHandledAsync(host, () => hasEnded);
        Assert.Equal(11, await host.Store.BalanceAsync("a"));
    }

    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 1)]
    public async Task Commit_acknowledges_the_event_only_if_nothing_can_follow_it(bool isLastStep, int pendingAfterCommit)
    {
        var (hasReturned, hasCommitted, mayEnd) = (new TaskCompletionSource(), new TaskCompletionSource(), new TaskCompletionSource());
        await using var host = await StartAsync(new Script((handler, _, _) =>
        {
            (handler.Disposing, handler.MayEnd) = (hasCommitted, mayEnd.Task);
            var transaction = handler.Store.TransactAsync(async tx =>
            {
                await hasReturned.Task;
                await tx.CreditAsync("a");
            });
            return isLastStep ? transaction : Task.WhenAll(transaction, Task.CompletedTask);
        }));
        await host.Events.PublishAsync(new Credited("a"));
        await Eventually.TrueAsync(() => host.Get<Script>().Returns == 1, "the handler has returned its task");

        hasReturned.SetResult();
        await hasCommitted.Task;

        Assert.Equal((1, pendingAfterCommit), (await host.Store.BalanceAsync("a"), await host.Database.PendingAsync(Stream, "g")));
        mayEnd.SetResult();
    }

    [Fact]
    public async Task Give_up_handler_takes_effect_once_before_the_event_becomes_a_dead_letter()
    {
        var (deliveries, giveUps) = (0, 0);
        await using var host = await StartAsync(new Script((_, _, _) => throw new FormatException($"delivery {++deliveries}"))
        {
            GiveUp = async handler =>
            {
                await handler.Store.TransactAsync(tx => tx.CreditAsync("refund"));
                ArgumentOutOfRangeException.ThrowIfLessThan(++giveUps, 3);
            },
        });

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        var letter = Assert.Single(await DeadLettersAsync(host));
        Assert.Equal((5, 3, 5, 1), (deliveries, giveUps, letter.Deliveries, await host.Store.BalanceAsync("refund")));
        Assert.EndsWith("delivery 5", letter.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Give_up_handler_that_always_fails_does_not_keep_the_event_for_ever()
    {
        await using var host = await StartAsync(new Script((_, _, _) => throw new PermanentFailureException("no seat"))
        {
            GiveUp = _ => throw new FormatException("no refund"),
        });

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        Assert.Matches("no seat.*no refund", Assert.Single(await DeadLettersAsync(host)).Reason);
    }

    [Fact]
    public async Task Result_that_cannot_be_restored_fails_before_the_commit()
    {
        await using var host = await StartAsync(new Script((handler, _, _) => handler.Store.TransactAsync<IComparable>(
            async tx => await tx.CreditAsync("a"))));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        Assert.Contains("cannot be restored", (await DeadLettersAsync(host))[0].Reason, StringComparison.Ordinal);
        Assert.Null(await host.Store.GetAsync<Account>("a"));
    }

    [Fact]
    public async Task Host_with_wrong_registrations_does_not_start()
    {
        var script = new Script((_, _, _) => Task.CompletedTask);
        await (await StartAsync(script)).DisposeAsync();

        await Assert.ThrowsAsync<PartitionException>(() => StartAsync(script, new Partitions("accounts", 2)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(script, more: app => app.AddHandler<Credited, Handler>("g")));
    }

    [Fact]
    public async Task Each_group_commits_once_and_remembers_it_for_its_deduplication_period()
    {
        var script = new Script((handler, _, _) => handler.Store.TransactAsync(tx => tx.CreditAsync("a")));
        await using var host = await StartAsync(script,
            more: app => app.AddHandler<Credited, Handler>($"g:{_name}", group => group.DeduplicationPeriod = TimeSpan.FromHours(1)));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(async () => await host.Store.BalanceAsync("a") == 2, "each group has its effect");
        var key = (string)(await host.Get<RedisDeployment>().DatabaseOf(Stream).ExecuteAsync("KEYS", $"handled:*:g:{_name}:*"))[0]!;
        Assert.InRange((await host.Database.KeyTimeToLiveAsync(key))!.Value.TotalMinutes, 50, 60);
    }

    [Fact]
    public async Task Commit_that_Redis_refuses_acknowledges_and_publishes_nothing_and_is_retried()
    {
        await using var host = await StartAsync(new Script((handler, _, _) => handler.Store.TransactAsync(async tx =>
        {
            tx.Publish(new Audited($"{await tx.CreditAsync("a")}"));
            tx.AddToIndex<Account>("all", "a");
        })), more: app => app.Services.Configure<ConsumerGroupOptions>("g", group => group.MaxDeliveries = 1000));
        var (index, audits) = ($"index:{_name}:{{default}}:all", $"events:{_name}-audited:{{default}}");
        await host.Database.StringSetAsync(index, "not an index");

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Get<Script>().Returns >= 3, "the event is retried");
        Assert.Equal((1, 0), (await host.Database.PendingAsync(Stream, "g"), await host.Database.StreamLengthAsync(audits)));
        await host.Database.KeyDeleteAsync(index);
        await UntilHandledAsync(host, () => true);
        Assert.Equal((1, 1), (await host.Store.BalanceAsync("a"), await host.Database.StreamLengthAsync(audits)));
    }

    [Fact]
    public async Task Follow_up_event_with_other_partitions_fails_before_any_write()
    {
        await using (var other = await TestHost.StartAsync(redis.ConnectionString, app => app.Named(_name)
            .ConfigureEvent<Audited>(events => (events.Partitions, events.PartitionKey) = (new("notes", 2), audited => audited.Note))))
        {
            await other.Events.PublishAsync(new Audited("first"));
        }
        await using var host = await StartAsync(new Script(
            (handler, _, _) => handler.Store.TransactAsync(async tx => tx.Publish(new Audited($"{await tx.CreditAsync("a", 100)}")))));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        Assert.Contains(nameof(PartitionException), Assert.Single(await DeadLettersAsync(host)).Reason, StringComparison.Ordinal);
        Assert.Null(await host.Store.GetAsync<Account>("a"));
    }

    [Fact]
    public async Task Handled_event_is_deleted_also_if_its_handler_is_one_transaction()
    {
        await using var host = await StartAsync(new Script((handler, _, _) => handler.Store.TransactAsync(tx => tx.CreditAsync("a"))),
            more: app => app.Services.Configure<ConsumerGroupOptions>("g", group => group.DeleteHandled = true));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(async () => await host.Database.StreamLengthAsync(Stream) == 0, "the event is deleted");
        Assert.Equal(1, await host.Store.BalanceAsync("a"));
    }

    [Theory]
    [InlineData(null)]
    [InlineData(6)]
    public async Task Poison_events_become_dead_letters_and_can_be_requeued(int? partitions)
    {
        const int Events = 12;
        var isPoison = true;
        await using var host = await StartAsync(
            new Script((handler, credited, _) => Volatile.Read(ref isPoison) ? throw new PermanentFailureException("poison")
                : handler.Store.TransactAsync(tx => tx.CreditAsync(credited.AccountId))),
            partitions is { } count ? new Partitions("accounts", count) : null);
        var (letters, stream) = (host.Get<IDeadLetters>(), $"events:{_name}");
        var ids = Enumerable.Range(0, Events).Select(n => $"{n}").ToList();

        await Task.WhenAll(ids.Select(id => host.Events.PublishAsync(new Credited(id))));

        await Eventually.TrueAsync(
            async () => await host.Get<IConsumerGroups>().ListAsync() is [{ Group: "g", DeadLetters: Events, Pending: 0 }],
            "all events are dead letters");
        var listed = await DeadLettersAsync(host);
        Assert.Equal(ids.Order(), listed.Select(letter => letter.Fields["accountId"]).Order());
        Assert.Equal(listed[^1].Fields, (await letters.FindAsync(listed[^1].Stream, listed[^1].Id))!.Fields);

        Volatile.Write(ref isPoison, false);
        Assert.NotNull(await letters.RequeueAsync(stream, listed[^1].Id));
        var first = await letters.RequeueAllAsync(stream, count: 5);
        Assert.Equal(new(Events - 6, null), await letters.RequeueAllAsync(stream, cursor: first.Next));

        await Eventually.HoldsAsync(
            async () => Assert.All(await Task.WhenAll(ids.Select(host.Store.BalanceAsync)), balance => Assert.Equal(1, balance)),
            "each event has its effect");
        Assert.Empty(await DeadLettersAsync(host));
    }

    /// <summary>Returns all dead letters, which it reads in several pages.</summary>
    private async Task<List<DeadLetter>> DeadLettersAsync(TestHost host)
    {
        List<DeadLetter> all = [];
        string? cursor = null;
        do
        {
            var page = await host.Get<IDeadLetters>().ListAsync($"events:{_name}", cursor: cursor, count: 5);
            all.AddRange(page.Items);
            cursor = page.Next;
        }
        while (cursor is not null);
        return all;
    }
}
