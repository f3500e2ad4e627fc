using System.Collections.Concurrent;
using System.Text;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>The events of one history reach a handler in their order, unless their type declares another one.</summary>
public abstract class HistoryOrderCases : TestHosts
{
    private const string Customers = "events:customers";

    protected ConcurrentQueue<(int Customer, int Step)> Handled { get; } = [];

    [Fact]
    public async Task Events_of_each_history_keep_their_order_across_types_and_retries()
    {
        await StartAsync(redis => Declare(redis));
        foreach (var customer in Enumerable.Range(1, 20))
        {
            await AppendAsync(customer, new Moved(customer, 1));
            await AppendAsync(customer, new Renamed(customer, 2));
            await AppendAsync(customer, new Moved(customer, 3));
        }

        await StartShippingAsync(retryDelay: TimeSpan.FromMilliseconds(5));

        await Eventually.TrueAsync(() => Handled.Count == 60, "all events are handled");
        Assert.All(Handled.GroupBy(one => one.Customer), ofCustomer => Assert.Equal([1, 2, 3], ofCustomer.Select(one => one.Step)));
    }

    [Fact]
    public async Task Failed_event_holds_back_only_its_own_history()
    {
        await StartShippingAsync(retryDelay: TimeSpan.FromMinutes(5));

        await AppendAsync(1, new Moved(1, 1));
        await AppendAsync(1, new Moved(1, 2));
        await AppendAsync(2, new Moved(2, 2));

        await Eventually.TrueAsync(() => Handled.Contains((2, 2)), "the other history is handled");
        Assert.Equal([(2, 2)], Handled);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Declared_order_spans_several_histories(bool isDeclaredByPublisher)
    {
        await StartAsync(redis => Declare(redis, isOrdered: isDeclaredByPublisher));
        await AppendAsync(1, new Moved(1, 1));
        await AppendAsync(2, new Moved(2, 2));
        await AppendAsync(3, new Moved(3, 3));

        await StartShippingAsync(retryDelay: TimeSpan.FromMilliseconds(50), isOrdered: true);

        await Eventually.TrueAsync(() => Handled.Count == 3, "all events are handled");
        Assert.Equal([1, 2, 3], Handled.Select(one => one.Step));
    }

    [Fact]
    public async Task History_stores_only_the_fields_that_version_0_4_can_fold()
    {
        var host = await StartAsync(redis => Declare(redis));
        var store = host.Services.Deployment().Store;

        await AppendAsync(1, new Moved(1, 1));

        var stored = await store.Storage.ReadAsync(RecordHistory.AddressOf(store.Records.Of<Customer>(), "1", 1), default);
        var json = Encoding.UTF8.GetString(stored.Value!.Value.Span);
        Assert.Contains("\"event_type\":\"moved\"", json, StringComparison.Ordinal);
        Assert.DoesNotContain("aspireredis_history", json, StringComparison.Ordinal);
    }

    protected Task AppendAsync(int customer, object happened) => Store.TransactAsync(tx => tx.AppendAsync<Customer>(customer, happened));

    protected Task<IHost> StartShippingAsync(TimeSpan retryDelay, bool isOrdered = false) => StartAsync(redis =>
    {
        redis.Services.AddSingleton(Handled);
        Declare(redis, isOrdered)
            .AddHandler<Moved, Shipping>("shipping", group => (group.RetryDelay, group.MaxRetryDelay) = (retryDelay, retryDelay))
            .AddHandler<Renamed, Shipping>("shipping");
    });

    private static RedisCoordinationBuilder Declare(RedisCoordinationBuilder redis, bool isOrdered = false) => redis
        .Record<Customer>(record => record
            .StartsWith<Moved>(moved => new Customer(moved.Step))
            .Fold<Moved>((_, moved) => new Customer(moved.Step))
            .Fold<Renamed>((_, renamed) => new Customer(renamed.Step)))
        .ConfigureEvent<Renamed>(renamed => renamed.Stream = Customers)
        .ConfigureEvent<Moved>(moved =>
        {
            moved.Stream = Customers;
            moved.OrderingKey = isOrdered ? _ => "all" : null;
        });

    [RedisName("customer")]
    public sealed record Customer(int Step);

    [RedisName("moved")]
    public sealed record Moved(int Customer, int Step);

    [RedisName("renamed")]
    public sealed record Renamed(int Customer, int Step);

    /// <summary>Fails once at each first step, so that the later steps would overtake it.</summary>
    private sealed class Shipping(ConcurrentQueue<(int, int)> handled) : IEventHandler<Moved>, IEventHandler<Renamed>
    {
        public Task HandleAsync(Moved message, EventContext context, CancellationToken cancellationToken)
            => NoteAsync(message.Customer, message.Step, context);

        public Task HandleAsync(Renamed message, EventContext context, CancellationToken cancellationToken)
            => NoteAsync(message.Customer, message.Step, context);

        private Task NoteAsync(int customer, int step, EventContext context)
        {
            if (step == 1 && context.DeliveryCount == 1)
            {
                throw new IOException("The address service does not answer.");
            }

            handled.Enqueue((customer, step));
            return Task.CompletedTask;
        }
    }
}

public sealed class MemoryHistoryOrderTests : HistoryOrderCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

public sealed class RedisHistoryOrderTests(RedisFixture redis) : HistoryOrderCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Operator_can_end_the_retry_delay_of_an_event_of_a_history()
    {
        var host = await StartShippingAsync(retryDelay: TimeSpan.FromMinutes(5));
        var events = host.Services.Deployment().Store.Events;
        var deployment = Get<RedisDeployment>();
        var part = events.Of(typeof(Moved)).Stream.Parts[0];
        await AppendAsync(1, new Moved(1, 1));
        await AppendAsync(1, new Moved(1, 2));
        var entries = await RoutedDatabase.Of(deployment).StreamRangeAsync(part.Key);

        await Eventually.TrueAsync(
            async () =>
            {
                await new EventBrowser(deployment, events).RetryAsync(part, "shipping", entries[0].Id!, default);
                return Handled.Count == 2;
            },
            "both events are handled");

        Assert.Equal([(1, 1), (1, 2)], Handled);
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
