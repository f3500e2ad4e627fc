using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Checks the entries that another program appends with XADD.</summary>
public abstract class PlainEntryCases : TestHosts
{
    private const string Valid = "order_id 1024 total_cost 159.99";
    private const string Metadata = "event_id 7 event_type order schema_version 1";

    private readonly ConcurrentQueue<(Order Order, EventContext Context, string? TraceId)> _calls = [];
    private string _key = "";
    private bool _isFailing;

    protected string Name { get; } = $"plain-{Guid.NewGuid():N}";

    protected RedisAccessRules Rules => new RedisAccessRules(Name).Handles("g", Name).Handles("other", Name).Records("account");

    private IDeadLetters DeadLetters => Get<IDeadLetters>();

    [Theory]
    [InlineData(false, Valid)]
    [InlineData(true, Valid)]
    [InlineData(false, "OrderId 1024 totalCost 159.99 unknown 1 event_type order")]
    public async Task Fields_bind_to_properties_and_the_handler_commits(bool usesNameAsKey, string fields)
    {
        await DeployAsync(options => options.UseNameAsKey = usesNameAsKey);

        await AppendAsync(fields);

        await UntilCommittedAsync(1);
        Assert.Equal(new Order(1024, 159.99m), Assert.Single(_calls).Order);
    }

    [Theory]
    [InlineData("order_id 1", "lacks the field 'total_cost'")]
    [InlineData("order_id 1 total_cost cheap", "field 'total_cost'")]
    [InlineData("order_id 1 total_cost ", "field 'total_cost'")]
    [InlineData("order_id 1 total_cost 1,5", "field 'total_cost'")]
    [InlineData("order_id 1.5 total_cost 1", "field 'order_id'")]
    [InlineData("order_id null total_cost 1", "field 'order_id'")]
    [InlineData($"{Valid} orderId 2", "repeats the field 'order_id'")]
    [InlineData($"{Valid} delivery_day 9", "field 'delivery_day'")]
    [InlineData($"{Valid} occurred_at soon", "reserved field 'occurred_at'")]
    [InlineData($"{Valid} occurred_at 2027-01-02T10:00:00", "Z or an offset")]
    [InlineData($"{Valid} delivery_day Monday,Tuesday", "field 'delivery_day'")]
    [InlineData($"{Valid} delay 300", "field 'delay'")]
    [InlineData($"{Valid} weight 1e400", "field 'weight'")]
    [InlineData($"{Valid} event_type Order", "reserved field 'event_type' must be 'order'")]
    [InlineData($"{Valid} {Metadata} occurred_at 2027-01-02T09:00:00Z delay 30", "field 'delay'")]
    [InlineData($"{Valid} {Metadata} occurred_at 2027-01-02T09:00:00Z delivery_day 7", "field 'delivery_day'")]
    [InlineData($"{Valid} {Metadata} occurred_at 2027-01-02T09:00:00Z occurredAt 2027-01-02T10:00:00", "field 'occurredAt'")]
    [InlineData($$"""{{Valid}} event_json {"delay":"30"}""", "$.delay must have the format")]
    [InlineData($$"""{{Valid}} event_json {"OrderId":2}""", "$.orderId is repeated")]
    [InlineData($"{Valid} event_json text", "'event_json' is reserved")]
    [InlineData("order_id 1 event_json {}", "lacks the field 'total_cost'")]
    [InlineData($$"""{{Valid}} parcels [{"name":"a"},{"name":"b","hold":"30"}]""", "$.parcels[1].hold must have the format")]
    public async Task Invalid_entry_becomes_a_dead_letter_that_names_its_field(string fields, string reason)
    {
        await DeployAsync();

        await AppendAsync(fields);

        Assert.Contains(reason, (await DeadLetterAsync()).Reason);
        Assert.Empty(_calls);
    }

    [Fact]
    public async Task Times_and_enums_bind_in_their_documented_formats()
    {
        await DeployAsync();

        await AppendAsync($"{Valid} delivery_day Monday occurred_at 1970-01-01T00:00:00Z delay 00:05:00 weight 1e3");

        await UntilCommittedAsync(1);
        var expected = new Order(1024, 159.99m, DayOfWeek.Monday, DateTimeOffset.UnixEpoch, TimeSpan.FromMinutes(5), 1000);
        Assert.Equal(expected, Assert.Single(_calls).Order);
    }

    [Fact]
    public async Task Requeued_entry_is_checked_again()
    {
        await DeployAsync();
        await AppendAsync($"{Valid} event_type order schema_version 1 occurred_at 2027-01-02T09:00:00Z delay 30");
        var letter = await DeadLetterAsync();

        await DeadLetters.RequeueAsync(Name, letter.Id);

        Assert.Equal(letter.Reason, (await DeadLetterAsync()).Reason);
        Assert.Empty(_calls);
    }

    [Fact]
    public async Task Own_event_arrives_with_values_that_a_plain_entry_must_not_have()
    {
        _isFailing = true;
        await DeployAsync();
        await Events.PublishAsync(new Order(1, 2, (DayOfWeek)9, Parcels: [new Parcel(null!)]));
        var letter = await DeadLetterAsync();

        _isFailing = false;
        await DeadLetters.RequeueAsync(Name, letter.Id);

        await UntilCommittedAsync(1);
        Assert.Equal(3, _calls.Count);
        Assert.All(_calls, call => Assert.Equal(new Order(1, 2, (DayOfWeek)9), call.Order with { Parcels = null }));
        Assert.All(_calls, call => Assert.Equal([new Parcel(null!)], call.Order.Parcels!));
    }

    [Fact]
    public async Task Dead_letter_names_the_missing_declaration()
    {
        await DeployAsync(options => options.AcceptsPlainEntries = false);

        await AppendAsync(Valid);

        Assert.Contains("set AcceptsPlainEntries", (await DeadLetterAsync()).Reason);
    }

    [Fact]
    public async Task Only_entries_with_the_same_event_id_are_duplicates()
    {
        await DeployAsync();

        foreach (var metadata in new[] { "", "", " event_id ", " event_id ", " event_id 7", " event_id 7 event_type order" })
        {
            await AppendAsync(Valid + metadata);
        }

        await Eventually.TrueAsync(async () => _calls.Count == 6 && await IsIdleAsync("g"), "all entries are handled");
        Assert.Equal(5, await BalanceAsync(Name));
    }

    [Theory]
    [InlineData(false, Valid)]
    [InlineData(true, $"{Valid} event_id ")]
    public async Task Derived_id_survives_a_retry_and_a_requeue(bool usesNameAsKey, string fields)
    {
        _isFailing = true;
        await DeployAsync(options => options.UseNameAsKey = usesNameAsKey);
        await AppendAsync(fields);
        var letter = await DeadLetterAsync();

        _isFailing = false;
        await DeadLetters.RequeueAsync(Name, letter.Id);

        await UntilCommittedAsync(1);
        Assert.Equal(Enumerable.Repeat(letter.Fields["event_id"], 3), _calls.Select(call => call.Context.EventId));
    }

    [Fact]
    public async Task Handler_continues_the_trace_of_the_entry()
    {
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == CoordinationDiagnostics.Name,
            Sample = (ref _) => ActivitySamplingResult.AllData,
        };
        ActivitySource.AddActivityListener(listener);
        var trace = ActivityTraceId.CreateRandom().ToString();
        await DeployAsync();

        await AppendAsync($"{Valid} traceparent 00-{trace}-{ActivitySpanId.CreateRandom()}-01");

        await UntilCommittedAsync(1);
        Assert.Equal(trace, Assert.Single(_calls).TraceId);
    }

    [Fact]
    public async Task Library_publishes_and_schedules_to_a_stream_whose_name_is_its_key()
    {
        await DeployAsync(options => options.UseNameAsKey = true);

        await Events.PublishAsync(new Order(1, 2));
        await Store.WriteAsync(tx => tx.Schedule(new Order(1, 2), TimeSpan.Zero, key: "timer"));

        await UntilCommittedAsync(2);
        Assert.All(_calls, call => Assert.Equal((new Order(1, 2), Name), (call.Order, call.Context.Stream)));
    }

    [Fact]
    public async Task Plain_entry_goes_only_to_the_declared_type_of_a_shared_stream()
    {
        await DeployAsync(more: redis => redis
            .ConfigureEvent<Credited>(options => options.Stream = Name)
            .AddHandler<Credited, Handler>("g")
            .AddHandler<Credited, Handler>("other", group => group.Skip<Order>()));

        await AppendAsync(Valid);

        await UntilCommittedAsync(1);
        await Eventually.TrueAsync(() => IsIdleAsync("other"), "the other group has skipped the entry");
        Assert.Empty(Deliveries);
        Assert.Empty((await DeadLetters.ListAsync(Name)).Items);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Plain_entries_can_be_erased(bool usesNameAsKey)
    {
        await DeployAsync(options => options.UseNameAsKey = usesNameAsKey);
        await AppendAsync(Valid);
        await AppendAsync("order_id 1 total_cost 1");
        await Eventually.TrueAsync(() => IsIdleAsync("g"), "both entries are acknowledged");

        var erased = await Get<IConsumerGroups>().EraseAsync<Order>(order => order.OrderId == 1024);

        Assert.Equal(new ErasedEvents(1, 0), erased);
    }

    [Fact]
    public async Task Second_declaration_for_a_stream_is_refused()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => DeployAsync(
            more: redis => redis.ConfigureEvent<Credited>(options => (options.Stream, options.AcceptsPlainEntries) = (Name, true))));

        Assert.Contains("Only one event type", refusal.Message);
    }

    protected async Task AssertEditedEventIsCheckedAsync()
    {
        _isFailing = true;
        await DeployAsync();
        await Events.PublishAsync(new Order(1, 2, Delay: TimeSpan.Zero));
        var letter = await DeadLetterAsync();

        var changes = new Dictionary<string, string?> { ["delay"] = "00:30" };
        await ((RedisDeadLetters)DeadLetters).RequeueAsync(Name, letter.Id, changes, default);

        Assert.Contains("$.delay", (await DeadLetterAsync()).Reason);
    }

    protected virtual Task AppendAsync(string key, Dictionary<string, string> fields)
    {
        var entry = fields.Select(field => new NameValueEntry(field.Key, field.Value)).ToArray();
        return Get<RedisDeployment>().RunAsync(key, redis => redis.StreamAddAsync(key, entry), repeatable: false, CancellationToken.None);
    }

    private Task AppendAsync(string fields) => AppendAsync(_key, fields.Split(' ').Chunk(2).ToDictionary(pair => pair[0], pair => pair[1]));

    private Task<IHost> DeployAsync(Action<EventOptions>? configure = null, Action<RedisCoordinationBuilder>? more = null)
    {
        return StartAsync(redis =>
        {
            more?.Invoke(redis);
            redis.ConfigureEvent<Order>(Declare).AddHandler<Order, OrderHandler>("g", group =>
            {
                group.MaxDeliveries = 2;
                group.RetryDelay = TimeSpan.FromMilliseconds(1);
            });
        });

        void Declare(EventOptions options)
        {
            options.Stream = Name;
            options.AcceptsPlainEntries = true;
            configure?.Invoke(options);
            _key = options.UseNameAsKey ? Name : $"{Name}:{{default}}";
        }
    }

    private async Task<bool> IsIdleAsync(string group) => await Get<IConsumerGroups>().DescribeAsync(Name, group) is { Lag: 0, Pending: 0 };

    private Task UntilCommittedAsync(int count)
        => Eventually.TrueAsync(async () => await BalanceAsync(Name) == count, "the handler has committed");

    private async Task<DeadLetter> DeadLetterAsync()
    {
        await Eventually.TrueAsync(async () => (await DeadLetters.CountAsync(Name)).Count > 0, "there is a dead letter");
        return Assert.Single((await DeadLetters.ListAsync(Name)).Items);
    }

    [RedisName("order")]
    private sealed record Order(
        long OrderId,
        decimal TotalCost,
        DayOfWeek? DeliveryDay = null,
        DateTimeOffset? OccurredAt = null,
        TimeSpan? Delay = null,
        double? Weight = null,
        Parcel[]? Parcels = null);

    private sealed record Parcel(string Name, TimeSpan? Hold = null);

    private sealed class OrderHandler(TestHosts hosts) : IEventHandler<Order>
    {
        public Task HandleAsync(Order message, EventContext context, CancellationToken cancellationToken)
        {
            var test = (PlainEntryCases)hosts;
            test._calls.Enqueue((message, context, Activity.Current?.TraceId.ToString()));
            return test._isFailing ? throw new IOException() : context.CommitAsync(tx => CreditAsync(tx, test.Name), cancellationToken);
        }
    }
}

[Trait("Speed", "Fast")]
public sealed class MemoryPlainEntryTests : PlainEntryCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task AppendAsync(string key, Dictionary<string, string> fields)
    {
        _redis.AppendPlainEntry(key, fields);
        return Task.CompletedTask;
    }
}

/// <summary>Runs the cases with a Redis user that has only the documented permissions.</summary>
public sealed class RedisPlainEntryTests(RedisFixture redis) : PlainEntryCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.Redis.AddUserAsync(Rules);

    [Fact]
    public Task Own_event_is_checked_after_an_operator_has_edited_it() => AssertEditedEventIsCheckedAsync();

    [Fact]
    public async Task Entry_is_found_without_a_message_or_a_heartbeat()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Audited>(Name, options => options.AcceptsPlainEntries = true);
        await using var group = new RunningGroup<Audited>(client, topic, new() { Group = "g", IdleInterval = TimeSpan.FromHours(1) });
        await group.Heartbeats.WaitAsync(1);
        await group.Woken.WaitAsync(1);

        foreach (var count in new[] { 1, 2, 3 })
        {
            await client.Database.StreamAddAsync(topic.Key, "note", "plain");
            await group.AcknowledgedAsync(count);
        }

        Assert.InRange(group.Woken.Count, 2, int.MaxValue);
    }

    [Fact]
    public async Task Binary_event_ids_are_equal_only_if_their_bytes_are()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Audited>(Name, options => options.AcceptsPlainEntries = true);
        await using var group = new RunningGroup<Audited>(client, topic, new() { Group = "g" });

        foreach (var id in new byte[] { 0x80, 0x81, 0x81 })
        {
            await client.Database.StreamAddAsync(topic.Key, [new("note", "plain"), new("event_id", new[] { id })]);
        }

        await group.AcknowledgedAsync(3);
        Assert.Equal(["0x80", "0x81", "0x81"], group.Received.Select(call => call.EventId).Order());
    }

    [Fact]
    public async Task Entry_that_gets_the_id_of_a_lost_one_is_no_duplicate()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Audited>(Name, options => options.AcceptsPlainEntries = true);
        await using var group = new RunningGroup<Audited>(client, topic, new() { Group = "g" });
        await client.Database.StreamAddAsync(topic.Key, "note", "lost", messageId: "1-1");
        await group.AcknowledgedAsync(1);

        await client.Database.KeyDeleteAsync(topic.Key);
        await client.Database.StreamAddAsync(topic.Key, "note", "new", messageId: "1-1");

        await group.AcknowledgedAsync(2);
        Assert.Distinct(group.Received.Select(call => call.EventId));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = $"{redis.ConnectionString},user={Name},password=secret";
}

public sealed class ClusterPlainEntryTests(ClusterFixture redis) : PlainEntryCases, IClassFixture<ClusterFixture>
{
    public override async ValueTask InitializeAsync() => await redis.Cluster.AddUserAsync(Rules);

    [Fact]
    public Task Own_event_is_checked_after_an_operator_has_edited_it() => AssertEditedEventIsCheckedAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = $"{redis.ConnectionString},user={Name},password=secret";
}
