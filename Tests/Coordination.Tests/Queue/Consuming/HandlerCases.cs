using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests event handlers and their transactions on every topology.</summary>
public abstract class HandlerCases(IRedisFixture redis) : HandlerTestBase(redis)
{
    [Fact]
    public async Task Each_event_delivery_gets_its_own_DI_scope_and_the_event_headers()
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
    public async Task Batch_handler_applies_each_event_once_and_in_order_per_ordering_key()
    {
        await using var host = await TestHost.StartAsync(
            ConnectionString, app => OrderedCredits.AddTo(app.Named(_name, new Partitions("accounts", 3))));

        await OrderedCredits.RunAsync(host);
    }

    [Fact]
    public async Task Fair_scheduling_across_tenants_applies_each_event_once_and_in_order()
    {
        await using var one = await TestHost.StartAsync(ConnectionString, app => FairCredits.AddTo(app, _name));
        await using var other = await TestHost.StartAsync(ConnectionString, app => FairCredits.AddTo(app, _name));

        await FairCredits.PublishAsync(one, 12);

        await FairCredits.AssertHandledAsync(one, 12);
    }

    [Fact]
    public async Task Partitioned_event_commits_once_in_the_declared_default_partition()
    {
        ConcurrentQueue<bool> commits = [];
        var script = new Script(async (_, _, context) =>
            commits.Enqueue(await context.CommitAsync(tx => tx.Publish(new Audited("in another partition")))));
        await using var host = await StartAsync(script, new Partitions("accounts", 4),
            more: app => app.Services.ConfigureAll<ConsumerGroupOptions>(group => group.CommitInDefaultPartition<Credited>()));

        await host.Events.PublishAsync(new Credited("a"), new PublishOptions { EventId = "once" });
        await host.Events.PublishAsync(new Credited("a"), new PublishOptions { EventId = "once" });

        await Eventually.TrueAsync(() => commits.Count == 2, "both copies are handled");
        Assert.Equal([false, true], commits.Order());
        Assert.Equal(1, await host.Database.StreamLengthAsync($"events:{_name}-audited:{{default}}"));
    }

    [Fact]
    public async Task Common_API_mistakes_do_not_silently_lose_changes()
    {
        await using var host = await StartAsync(new Script((_, _, _) => Task.CompletedTask));

        await host.Store.WriteAsync(async tx => await tx.CreditAsync("a", 1));

        Assert.Equal(1, await host.Store.BalanceAsync("a"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => host.Store.TransactAsync(_ => host.Store.GetAsync<Account>("a")));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(
            () => host.Store.WriteAsync(tx => tx.Schedule(new Credited("a"), Timeout.InfiniteTimeSpan)));
    }

    [Fact]
    public async Task Failure_callback_commits_once_before_the_event_becomes_a_dead_letter()
    {
        var (deliveries, giveUps) = (0, 0);
        await using var host = await StartAsync(new Script((_, _, _) => throw new FormatException($"delivery {++deliveries}"))
        {
            GiveUp = async context =>
            {
                ArgumentOutOfRangeException.ThrowIfLessThan(++giveUps, 3);
                await context.CommitAsync(tx => tx.CreditAsync("refund"));
            },
        });

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        var letter = Assert.Single(await DeadLettersAsync(host));
        Assert.Equal((5, 3, 5, 1), (deliveries, giveUps, letter.Deliveries, await host.Store.BalanceAsync("refund")));
        Assert.EndsWith("delivery 5", letter.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Event_becomes_a_dead_letter_even_if_its_failure_callback_always_throws()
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
    public async Task Host_with_wrong_registrations_does_not_start()
    {
        var script = new Script((_, _, _) => Task.CompletedTask);
        await using (var first = await StartAsync(script))
        {
            await first.Store.WriteAsync(tx => tx.Publish(new Credited("a")));
        }

        await Assert.ThrowsAsync<PartitionException>(() => StartAsync(script, new Partitions("accounts", 2)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(script, more: app => app.AddHandler<Credited, Handler>("g")));
    }

    [Fact]
    public async Task Each_group_commits_an_event_once_within_its_deduplication_period()
    {
        var script = new Script((_, _, context) => context.CommitAsync(tx => tx.CreditAsync("a")));
        await using var host = await StartAsync(script,
            more: app => app.AddHandler<Credited, Handler>($"g:{_name}", group => group.DeduplicationPeriod = TimeSpan.FromHours(2)));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(async () => await host.Store.BalanceAsync("a") == 2, "each group has its effect");
        await Eventually.HoldsAsync(async () =>
        {
            var keys = await host.Get<RedisDeployment>().PrimaryOf(Stream).Database.ExecuteAsync("KEYS", $"handled:*:g%3A{_name}:*");
            Assert.InRange((await host.Database.KeyTimeToLiveAsync((string)keys[0]!))?.TotalMinutes ?? 0, 110, 241);
        }, "the mark is archived");
    }

    [Fact]
    public async Task Event_is_retried_without_side_effects_when_Redis_rejects_its_commit()
    {
        await using var host = await StartAsync(new Script((_, _, context) => context.CommitAsync(async tx =>
        {
            tx.Publish(new Audited($"{await tx.CreditAsync("a")}"));
        })), more: app => app.Record<Account>(record => record.Index(new OrderedIndex<Account>("all")))
            .Services.Configure<ConsumerGroupOptions>("g", group => group.MaxDeliveries = 1000));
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
    public async Task Publishing_with_a_mismatched_partition_count_fails_before_any_write()
    {
        await using (var other = await TestHost.StartAsync(redis.ConnectionString, app => app.Named(_name)
            .ConfigureEvent<Audited>(events => (events.Partitions, events.PartitionKey) = (new("notes", 2), audited => audited.Note))))
        {
            await other.Events.PublishAsync(new Audited("first"));
        }
        await using var host = await StartAsync(new Script(
            (_, _, context) => context.CommitAsync(async tx => tx.Publish(new Audited($"{await tx.CreditAsync("a", 100)}")))));

        await host.Events.PublishAsync(new Credited("a"));

        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync($"{Stream}:dead"), "the event becomes a dead letter");
        Assert.Contains(nameof(PartitionException), Assert.Single(await DeadLettersAsync(host)).Reason, StringComparison.Ordinal);
        Assert.Null(await host.Store.GetAsync<Account>("a"));
    }

    [Fact]
    public async Task Event_is_deleted_from_the_stream_after_a_transactional_handler_finishes()
    {
        await using var host = await StartAsync(new Script((_, _, context) => context.CommitAsync(tx => tx.CreditAsync("a"))),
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
            new Script((_, credited, context) => Volatile.Read(ref isPoison) ? throw new PermanentFailureException("poison")
                : context.CommitAsync(tx => tx.CreditAsync(credited.AccountId))),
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
        Assert.NotNull(await letters.RequeueAsync(stream, listed[^1].Id, evenIfCompensated: true));
        var first = await letters.RequeueAllAsync(stream, filter: null, evenIfCompensated: true, count: 5);
        Assert.Equal(new(Events - 6, null), await letters.RequeueAllAsync(stream, filter: null, evenIfCompensated: true, first.Next));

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

[Trait("Speed", "Fast")]
public sealed class HandlerTests(RedisFixture redis) : HandlerCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterHandlerTests(ClusterFixture redis) : HandlerCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelHandlerTests(SentinelFixture redis) : HandlerCases(redis);
