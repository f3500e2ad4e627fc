using System.Collections.Concurrent;
using System.Text.Json.Serialization;
using AspireRedis.Coordination.Queue;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Tests the queue with slow calls, hung handlers, and entries that other programs have written.</summary>
public sealed class QueueFaultTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const string FutureId = "99999999999999-0";

    private static readonly TimeSpan s_short = TimeSpan.FromMilliseconds(100);

    private readonly TestTopic<Webhook> _plain = new($"{{{Guid.NewGuid():N}}}");
    private readonly ConsumerGroupOptions _options = new() { Group = $"g{Guid.NewGuid():N}", DrainTimeout = TimeSpan.Zero };
    private TestClient _client = null!;

    private TestTopic<Webhook> Fair => _plain.With(events => events.FairnessKey = call => call.Tenant);

    public async ValueTask InitializeAsync() => _client = await TestClient.ConnectAsync(redis.ConnectionString);

    public async ValueTask DisposeAsync() => await _client.DisposeAsync();

    [Fact]
    public async Task Permit_that_arrives_during_a_slow_call_is_used_in_the_next_call()
    {
        _options.MaxGroupConcurrency = 1;
        var group = CreateGroup();
        using var limits = new GroupLimits(_client.Limiters, group, group.Stream.Parts[0], () => { }, CancellationToken.None);
        var request = new ExchangeRequest(0, [], Workers: 1, RunLength: 1, Held: null, IsStopping: false);
        var permits = 0;

        for (var call = 0; call < 30 && permits == 0; call++)
        {
            await limits.ExchangeAsync(request, async limited =>
            {
                permits = limited.Workers;
                await Task.Delay(5 * s_short);
                return new ExchangeReply([], [], HasMore: permits == 0);
            });
        }

        Assert.Equal(1, permits);
    }

    [Fact]
    public async Task Handler_is_cancelled_when_its_group_permit_expires_during_an_outage()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        _options.MaxGroupConcurrency = 1;
        _options.MinIdle = TimeSpan.FromSeconds(2);
        await client.PublishAsync(_plain, Webhooks(1));
        var cancelled = new TestSignal("Cancelled");
        await using var group = new RunningGroup<Webhook>(client, _plain, _options, (_, token) =>
        {
            token.Register(() => cancelled.Raise());
            return Task.Delay(-1, token);
        });
        await group.ReceivedAsync(1);

        servers.Server.Freeze();
        await cancelled.WaitAsync(1);
        servers.Server.Thaw();

        await group.ReceivedAsync(2);
    }

    [Fact]
    public async Task Slow_partition_gets_workers_while_another_one_has_a_backlog()
    {
        var topic = WithTwoPartitions("slow");
        _options.MaxConcurrency = 2;
        await _client.PublishAsync(topic, Webhooks(900));

        await using var group = new RunningGroup<Webhook>(_client, topic, _options, (_, token) => Task.Delay(4 * s_short, token))
        {
            Latency = 7 * s_short,
        };

        await Eventually.TrueAsync(
            () => group.Received.Count(call => call.Context.Stream == topic.Type.Stream.Parts[0].Key) >= 2,
            "the slow partition is served");
    }

    [Fact]
    public async Task Partition_with_slow_replies_gets_its_share_of_the_workers()
    {
        var topic = WithTwoPartitions("shared");
        _options.MaxConcurrency = 16;
        await _client.PublishAsync(topic, Webhooks(900));

        // The handlers take different times, so that the workers become free one at a time.
        await using var group = new RunningGroup<Webhook>(
            _client, topic, _options, (call, token) => Task.Delay(200 + (call.Value.Number * 37 % 200), token))
        {
            Latency = 7 * s_short,
        };

        // The slow partition's workers spend most of their time waiting for replies, so they handle fewer events.
        await group.ReceivedAsync(300);
        var fromSlow = group.Received.Take(300).Count(call => call.Context.Stream == topic.Type.Stream.Parts[0].Key);
        Assert.InRange(fromSlow, 20, 200);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Stall_is_reported_even_if_the_entry_id_is_in_the_future(bool isRead)
    {
        var key = _plain.Keys.Single();
        await _client.Database.StreamAddAsync(key, _plain.Encode(new Webhook("a", 0), "0"), FutureId);
        await _client.Database.StreamCreateConsumerGroupAsync(key, _options.Group, "0");
        if (isRead)
        {
            await _client.Database.StreamReadGroupAsync(key, _options.Group, "stalled");
        }

        await Eventually.HoldsAsync(async () =>
        {
            var status = await _client.Groups.DescribeAsync(_plain.Name, _options.Group);
            var waited = isRead ? status!.OldestPendingAge : status!.SilentFor;
            Assert.InRange(waited!.Value, s_short, TimeSpan.FromHours(1));
        }, "the reported wait grows");
    }

    [Fact]
    public async Task Retries_do_not_starve_entries_whose_ids_are_in_the_future()
    {
        _options.MaxKeyRate = 10;
        await _client.Database.StreamAddAsync(Fair.Keys.Single(), Fair.Encode(new Webhook("a", 0), "0"), FutureId);
        await _client.PublishAsync(Fair, Webhooks(4));

        await using var group = new RunningGroup<Webhook>(_client, Fair, _options, (call, _)
            => call.Value.Number < 3 ? throw new RetryLaterException(s_short / 10) : Task.CompletedTask);

        await group.AcknowledgedAsync(1);
    }

    [Fact]
    public async Task Outcome_is_counted_if_a_heartbeat_reports_it_before_its_worker_has_ended()
    {
        await _client.PublishAsync(_plain, Webhooks(1));
        List<EntryOutcome> counted = [];
        var group = CreateGroup(counted.Add);
        var replied = new TestSignal("Replied");
        var partition = new ConsumerPartition(group, QueueOf(group), group.Stream.Parts[0], () => replied.Raise());
        partition.ExchangeIfDue(workers: 1, runLength: 1, CancellationToken.None);
        await replied.WaitAsync(1);
        var run = Assert.Single(partition.TakeReply()!.Runs);
        run.TakeNext();
        run.Shorten();
        run.Finish(0, new DeliveryDecision(EntryOutcome.Handled));

        // Stopping makes the next call a heartbeat.
        partition.Stop();
        partition.ExchangeIfDue(workers: 0, runLength: 1, CancellationToken.None);
        await replied.WaitAsync(2);
        partition.TakeReply();

        Assert.Equal([EntryOutcome.Handled], counted);
    }

    [Fact]
    public async Task Hung_handlers_of_one_tenant_leave_workers_for_other_tenants()
    {
        _options.MaxConcurrency = 2;
        _options.MaxKeyConcurrency = 1;
        _options.HandlerTimeout = s_short;
        var never = new TaskCompletionSource();
        await _client.PublishAsync(Fair, Webhooks(10));
        await using var group = new RunningGroup<Webhook>(
            _client, Fair, _options, (call, _) => call.Value.Tenant == "other" ? Task.CompletedTask : never.Task);
        await group.DeferredAsync(1);

        await _client.PublishAsync(Fair, new Webhook("other", 0));

        await group.AcknowledgedAsync(1);
        Assert.Equal(2, group.Received.Count(call => call.Value.Tenant != "other"));
    }

    [Fact]
    public async Task Handler_from_before_a_group_restart_stops_counting_towards_its_tenant_limit()
    {
        _options.MaxKeyConcurrency = 1;
        await _client.PublishAsync(Fair, Webhooks(1));
        await using var group = new RunningGroup<Webhook>(
            _client, Fair, _options, (call, token) => Task.Delay(call.Context.Generation == 0 ? -1 : 0, token));
        await group.ReceivedAsync(1);

        await _client.Groups.RestartAsync(Fair.Name, _options.Group, StartPosition.Beginning);

        await group.AcknowledgedAsync(1);
    }

    [Fact]
    public async Task Event_that_keeps_pausing_its_tenant_does_not_starve_the_newer_events()
    {
        _options.MaxKeyConcurrency = 1;
        await _client.PublishAsync(Fair, Webhooks(10));

        await using var group = new RunningGroup<Webhook>(_client, Fair, _options, (call, _)
            => call.Value.Number == 0 ? throw new RetryLaterException(s_short, RetryScope.FairnessKey) : Task.CompletedTask);

        await group.AcknowledgedAsync(9);
    }

    [Fact]
    public async Task Entries_without_a_type_or_a_key_stay_in_order_if_the_handled_type_is_ordered()
    {
        foreach (var call in Webhooks(5))
        {
            await AddAsync(_plain, call, "event_type", RedisValue.Null);
        }

        ConcurrentQueue<int> finished = [];
        var ordered = _plain.With(events => events.OrderingKey = call => call.Tenant);
        await using var group = new RunningGroup<Webhook>(_client, ordered, _options, async (call, token) =>
        {
            await Task.Delay(call.Value.Number == 0 ? s_short : TimeSpan.Zero, token);
            finished.Enqueue(call.Value.Number);
        });

        await group.AcknowledgedAsync(5);
        Assert.Equal([0, 1, 2, 3, 4], finished);
    }

    [Fact]
    public async Task One_call_reads_only_a_few_large_entries_that_follow_a_small_one()
    {
        foreach (var call in Webhooks(30))
        {
            await AddAsync(_plain, call, "padding", new string('x', call.Number == 0 ? 1 : 500_000));
        }

        var reply = await ExchangeOnceAsync();
        var read = await _client.Database.StreamGroupInfoAsync(_plain.Keys.Single());
        var next = await ExchangeOnceAsync();

        // The first call has used up its bytes, so the next one starts the run.
        Assert.InRange(Assert.Single(read).PendingMessageCount, 1, 8);
        Assert.True(reply.HasMore);
        Assert.InRange(Assert.Single(reply.Runs.Concat(next.Runs)).Events.Count, 1, 8);
    }

    [Fact]
    public async Task One_call_fires_only_a_few_large_timers()
    {
        const string Schedule = """
            for timer = 1, 30 do
              redis.call('ZADD', KEYS[1], 0, timer)
              redis.call('HSET', KEYS[2], timer, cmsgpack.pack({ 'padding', string.rep('x', 500000) }))
            end
            """;
        await _client.Database.ScriptEvaluateAsync(Schedule, StreamKeys.ScheduleOf(_plain.Keys.Single()));

        var reply = await ExchangeOnceAsync();

        Assert.InRange(await _client.Database.StreamLengthAsync(_plain.Keys.Single()), 1, 8);
        Assert.Equal(TimeSpan.Zero, reply.NextDue);
    }

    [Fact]
    public async Task Unreadable_entry_with_a_binary_tenant_becomes_a_dead_letter()
    {
        _options.UnreadableTimeout = s_short;
        await AddAsync(Fair.With(events => events.Version = 2), new Webhook("a", 0), "fairness_key", new byte[] { 255, 1 });

        await using var group = new RunningGroup<Webhook>(_client, Fair, _options);

        await group.DeadLetteredAsync(1);
    }

    [Fact]
    public async Task New_instance_finds_its_version_behind_a_hundred_unknown_types()
    {
        var newer = _plain.With(events => events.Version = 2);
        var withOwnKeys = _plain.With(events => events.OrderingKey = call => $"{call.Number}");
        foreach (var call in Webhooks(100))
        {
            await AddAsync(withOwnKeys, call, "event_type", $"unknown-{call.Number}");
        }

        await using (var old = new RunningGroup<Webhook>(_client, _plain, _options))
        {
            await old.PostponedAsync(100);
            await _client.PublishAsync(newer, Webhooks(1));
            await old.PostponedAsync(101);
        }

        await using var group = new RunningGroup<Webhook>(_client, newer, _options);

        await group.AcknowledgedAsync(1);
    }

    [Fact]
    public async Task New_subtype_waits_even_if_another_property_knows_its_discriminator()
    {
        var newer = new TestTopic<NewRefund>("{refunds}", events => events.Name = "refund");
        await _client.PublishAsync(newer, new NewRefund(new CardPayment(), new CardPayout()));
        await using var old = new RunningGroup<OldRefund>(_client, new("{refunds}", events => events.Name = "refund"), _options);
        await old.PostponedAsync(1);
        await old.StopAsync();

        await using var group = new RunningGroup<NewRefund>(_client, newer, _options);

        await group.AcknowledgedAsync(1);
    }

    private static TestTopic<Webhook> WithTwoPartitions(string name) => new(name, events =>
    {
        events.Partitions = new Partitions(name, 2);
        events.PartitionKey = call => $"{call.Number}";
    });

    private static IEnumerable<Webhook> Webhooks(int count) => Enumerable.Range(0, count).Select(number => new Webhook("a", number));

    private GroupContext CreateGroup(Action<EntryOutcome>? onSettled = null)
    {
        var routes = new EventRoutes([new EventHandlerRoute<object, IEventHandler<object>>(_plain.Type, scopes: null!)], _options);
        return new(_plain.Type.Stream, routes, _options, _client.MarksOf(_plain), _client.Clock, NullLogger.Instance)
        {
            OnSettled = onSettled,
        };
    }

    private RedisQueue QueueOf(GroupContext group) => new(group, _client.Deployment, _client.Writer, _client.Defaults, _client.Limiters);

    private Task<ExchangeReply> ExchangeOnceAsync()
    {
        var request = new ExchangeRequest(0, [], Workers: 1, RunLength: 100, Held: null, IsStopping: false);
        return QueueOf(CreateGroup()).ExchangeAsync(request, CancellationToken.None);
    }

    /// <summary>Appends an entry with <c>XADD</c>, and replaces one field. A null value removes the field.</summary>
    private Task<RedisValue> AddAsync(TestTopic<Webhook> topic, Webhook call, string name, RedisValue value)
    {
        var fields = topic.Encode(call, $"{call.Number}").Where(field => field.Name != name).Append(new(name, value));
        return _client.Database.StreamAddAsync(topic.Keys.Single(), [.. fields.Where(field => !field.Value.IsNull)]);
    }

    [RedisName("webhook")]
    public sealed record Webhook(string Tenant, int Number);

    public sealed record OldRefund(Payment Payment, OldPayout Payout);

    [RedisName("new-refund")]
    public sealed record NewRefund(Payment Payment, NewPayout Payout);

    [JsonDerivedType(typeof(CardPayment), "card")]
    public abstract record Payment;

    public sealed record CardPayment : Payment;

    [JsonDerivedType(typeof(CashPayout), "cash")]
    public abstract record OldPayout;

    public sealed record CashPayout : OldPayout;

    [JsonDerivedType(typeof(CardPayout), "card")]
    public abstract record NewPayout;

    public sealed record CardPayout : NewPayout;
}
