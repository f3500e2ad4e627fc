using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Inventory.Reservations;
using AspireRedis.LocalServers;
using AspireRedis.Orders.Payments;
using AspireRedis.Testing;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using MimeKit;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs the whole shop: the three services in the test process, with their data in real Redis servers or in memory.</summary>
public sealed class ShopSystem : IAsyncDisposable
{
    public const string InventoryApi = ShopServices.InventoryApi;
    public const string OrdersApi = ShopServices.OrdersApi;
    public const string NotificationsWorker = ShopServices.NotificationsWorker;

    public const string OrderEvents = "events:order-placed";
    public const string Payments = "events:payments";
    public const string OverdueReservations = "events:reservation-overdue";
    public const string Sales = "events:items-sold";
    public const string SalesChanges = "monthly-sales:changes";
    public const string Mails = "email_stream";

    /// <summary>The time limit for each condition. It is long, because test machines are often busy.</summary>
    public static readonly TimeSpan LongBound = TimeSpan.FromSeconds(90);

    /// <summary>All streams. Handlers publish only to later ones in this list. A payment can request a refund in its own stream.</summary>
    public static readonly string[] Streams =
        [OverdueReservations, OrderEvents, Payments, Payments, "events:order-paid", "events:order-ended", Sales, SalesChanges, Mails];

    private static int s_skus;

    private readonly LocalShop _shop;
    private readonly ConcurrentDictionary<string, Mail> _parsedMails = [];
    private readonly IAsyncDisposable? _servers;
    private ConnectionMultiplexer? _connection;
    private ManualGateway? _gateway;
    private InMemoryRedis? _memory;

    private ShopSystem(IAsyncDisposable? servers, string connectionString, IEnumerable<KeyValuePair<string, string?>> settings)
    {
        _servers = servers;
        _shop = new(connectionString, HostedService.Options(services =>
        {
            if (_gateway is not null)
            {
                services.AddSingleton<IPaymentGateway>(_gateway);
            }
            if (_memory is not null)
            {
                services.UseInMemoryRedis(_memory);
            }
        }));
        // When a test stops an instance, the others must quickly claim its events.
        _shop.Settings["Consumer__MinIdle"] = "00:00:02";
        _shop.Settings.SetAll(settings);
        Partitions = ShopPartitions.Parse(_shop.Settings.GetValueOrDefault("Orders__Partitions"));
    }

    public LocalRedis Redis => (LocalRedis)_servers!;

    public LocalCluster Cluster => (LocalCluster)_servers!;

    public InMemoryRedis Memory => _memory ?? throw new InvalidOperationException("Start the shop with 'StartInMemoryAsync'.");

    public ShopPartitions Partitions { get; }

    public HttpClient Orders => OrdersInstance.Http;

    public HttpClient Inventory => InventoryInstance.Http;

    public ServiceInstance OrdersInstance => _shop.Orders[0];

    public ServiceInstance InventoryInstance => _shop.Inventory[0];

    public ServiceInstance WorkerInstance => _shop.Notifications[0];

    public IDatabase Database => (_connection ?? throw new InvalidOperationException("This shop has no Redis.")).GetDatabase();

    internal ManualGateway Gateway => _gateway ?? throw new InvalidOperationException("This shop has no manual payments.");

    /// <param name="topology">The Redis topology, or null for a primary, two replicas and three Sentinels.</param>
    /// <param name="settings">Additional environment variables for all services.</param>
    public static Task<ShopSystem> StartAsync(RedisTopologyOptions? topology, params IEnumerable<KeyValuePair<string, string?>> settings)
        => StartAsync(topology ?? new(), gateway: null, settings);

    /// <summary>Starts a shop on a single server. No payment arrives and no timer fires until the test triggers it.</summary>
    public static Task<ShopSystem> StartManualAsync(int partitions = 1) => StartAsync(new() { Replicas = 0, Sentinels = 0 }, new(),
    [
        new("Orders__Partitions", $"{partitions}"), new("Reservations__UnplacedOrderTimeout", "01:00:00"),
        new("Consumer__BatchDelay", "00:00:00"), new("Consumer__RetryDelay", "00:00:00.1"),
    ]);

    /// <summary>Starts a shop without Redis. Its clock stands still until a test advances it.</summary>
    /// <param name="isManual">true if no payment arrives until the test triggers it.</param>
    /// <param name="settings">Additional environment variables for all services.</param>
    public static Task<ShopSystem> StartInMemoryAsync(
        bool isManual, params IEnumerable<KeyValuePair<string, string?>> settings) => StartAsync(
        // Shorter than the HTTP timeout, so that a test can let a reservation expire during a call to Inventory.Api.
        new ShopSystem(null, "", [new("Reservations__UnplacedOrderTimeout", "00:00:05"), .. settings])
        {
            _memory = new(new FakeTimeProvider(DateTimeOffset.UtcNow)) { IdleTimeout = LongBound },
            _gateway = isManual ? new() : null,
        },
        connectionString: null);

    /// <summary>Starts the shop on a Redis Cluster with three primaries, each with one replica.</summary>
    /// <param name="settings">Additional environment variables for all services.</param>
    public static async Task<ShopSystem> StartOnClusterAsync(params IEnumerable<KeyValuePair<string, string?>> settings)
    {
        var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions.ForShop()));
        return await StartAsync(new ShopSystem(cluster, cluster.ConnectionString, settings), cluster.Topology.PlainConnectionString);
    }

    /// <summary>Starts the shop on the imitation of a managed service, with nothing but its connection string.</summary>
    public static async Task<ShopSystem> StartManagedAsync(string profile)
    {
        var redis = await ManagedRedis.StartAsync(profile);
        return await StartAsync(new ShopSystem(redis, redis.ConnectionString, []), redis.ConnectionString);
    }

    private static async Task<ShopSystem> StartAsync(
        RedisTopologyOptions topology, ManualGateway? gateway, IEnumerable<KeyValuePair<string, string?>> settings)
    {
        var redis = await LocalRedis.StartAsync(RedisTopology.Create(topology.ForShop()));
        var connectionString = redis.Topology.ConnectionString;
        return await StartAsync(new ShopSystem(redis, connectionString, settings) { _gateway = gateway }, connectionString);
    }

    private static async Task<ShopSystem> StartAsync(ShopSystem shop, string? connectionString)
    {
        try
        {
            if (connectionString is not null)
            {
                var options = RedisConnectionString.Parse(connectionString);
                RedisConnectionDefaults.Apply(options);
                shop._connection = await ConnectionMultiplexer.ConnectAsync(options);
            }
            await shop._shop.StartAsync();
            return shop;
        }
        catch
        {
            await shop.DisposeAsync();
            throw;
        }
    }

    /// <summary>Returns a SKU that no other test uses.</summary>
    public static string NewSku() => string.Create(CultureInfo.InvariantCulture, $"sku-{Interlocked.Increment(ref s_skus)}");

    public static string NewOrderId() => Guid.NewGuid().ToString("N");

    /// <summary>Starts an additional instance of a service, with settings that override the common ones.</summary>
    public Task<ServiceInstance> StartAnotherAsync(string project, params IEnumerable<KeyValuePair<string, string?>> settings)
        => _shop.StartAnotherAsync(project, settings);

    /// <summary>Starts an additional instance of a service in a separate process, so that a test can kill it.</summary>
    public Task<ServiceInstance> StartProcessAsync(string project, params IEnumerable<KeyValuePair<string, string?>> settings)
        => _shop.StartAnotherAsync(project, settings, asProcess: true);

    /// <summary>Creates or replaces a product.</summary>
    public Task<HttpStatusCode> PutProductAsync(string sku, int stock, decimal price = 49.90m, string name = "Chair")
        => Inventory.PutProductAsync(sku, stock, price, name);

    public async Task<string> NewProductAsync(int stock, decimal price = 49.90m)
    {
        var sku = NewSku();
        Assert.Equal(HttpStatusCode.Created, await PutProductAsync(sku, stock, price));
        return sku;
    }

    /// <summary>Sends an order and returns the response, whatever its status.</summary>
    public Task<HttpResponseMessage> PostOrderAsync(OrderRequest order, string? idempotencyKey = null, HttpClient? orders = null)
    {
        var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(order) };
        if (idempotencyKey is not null)
        {
            Assert.True(request.Headers.TryAddWithoutValidation("Idempotency-Key", idempotencyKey));
        }
        return (orders ?? Orders).SendAsync(request);
    }

    /// <summary>Places an order and checks that it succeeds.</summary>
    public async Task<OrderAnswer> PlaceOrderAsync(OrderRequest order, string? idempotencyKey = null, HttpClient? orders = null)
    {
        using var response = await PostOrderAsync(order, idempotencyKey, orders);
        Assert.True(response.StatusCode == HttpStatusCode.Created,
            $"{(int)response.StatusCode} {await response.Content.ReadAsStringAsync()}");
        return (await response.Content.ReadFromJsonAsync<OrderAnswer>())!;
    }

    /// <summary>Places an order in a shop whose payments stay pending, and waits until it awaits its payment.</summary>
    public async Task<string> PlaceUnpaidAsync(OrderRequest order, string? idempotencyKey = null)
    {
        var orderId = (await PlaceOrderAsync(order, idempotencyKey)).OrderId;
        await WaitForStatusAsync(orderId, "awaitingPayment");
        return orderId;
    }

    /// <summary>Reserves items directly at Inventory.Api, as Orders.Api does before it places an order.</summary>
    public Task<HttpResponseMessage> ReserveAsync(string orderId, IEnumerable<OrderRequestLine> lines, HttpClient? inventory = null)
        => (inventory ?? Inventory).PutAsJsonAsync($"/reservations/{orderId}", new { lines, holder = "test" });

    /// <summary>Records a delivery or a count.</summary>
    /// <param name="change">The path after <c>/products/</c>.</param>
    /// <param name="quantity">The number of items.</param>
    public async Task<StockState> ChangeStockAsync(string change, long quantity)
    {
        using var response = await Inventory.PutAsJsonAsync($"/products/{change}", new { quantity });
        Assert.True(response.StatusCode == HttpStatusCode.OK, await response.Content.ReadAsStringAsync());
        return (await response.Content.ReadFromJsonAsync<StockState>())!;
    }

    /// <summary>Takes the customer's money, and reports this to the shop.</summary>
    public Task PayAsync(string orderId)
    {
        Gateway.Pay(orderId);
        return ReportPaymentAsync(orderId, isAuthorized: true);
    }

    public Task DeclineAsync(string orderId) => ReportPaymentAsync(orderId, isAuthorized: false);

    /// <summary>Lets the time for an order's payment pass. Returns false if the order has no such timer.</summary>
    public Task<bool> TimeOutPaymentAsync(string orderId) => TimeOutAsync(Payments, orderId, $"payment-overdue:{orderId}");

    /// <summary>Makes a reservation overdue. Returns false if it is not open.</summary>
    public Task<bool> AgeReservationAsync(string orderId, string sku) => InventoryInstance.Get<IRedisStore>().TransactAsync(async tx =>
    {
        var id = ReservedItems.IdOf(sku, orderId);
        if (await tx.GetAsync<ReservedItems>(id) is not { IsSold: false } items)
        {
            return false;
        }
        tx.Set(id, items with { OverdueAt = DateTimeOffset.UnixEpoch });
        return true;
    });

    /// <summary>Makes a reservation overdue, and waits until its reminder is in the stream. Returns false if it is not open.</summary>
    public async Task<bool> TimeOutReservationAsync(string orderId, string sku)
    {
        var isOpen = await AgeReservationAsync(orderId, sku);
        var job = new Reminders(InventoryInstance.Get<IRedisStore>(), Partitions, TimeProvider.System);
        await job.RemindOverdueAsync(DateTimeOffset.UnixEpoch, CancellationToken.None);
        await TimeOutAsync(OverdueReservations, sku, $"reservation-overdue:{sku}/{orderId}");
        return isOpen;
    }

    /// <summary>Makes a timer due, and waits until its event is in the stream. Returns false if the timer does not exist.</summary>
    public async Task<bool> FireTimerAsync(string stream, string timer)
    {
        if (!await Database.SortedSetUpdateAsync($"{stream}:schedule", timer, 1, SortedSetWhen.Exists))
        {
            return false;
        }
        await Database.PublishAsync(RedisChannel.Literal($"stream-wake:{stream}"), "schedule");
        // A handler may set the timer again at once.
        await Eventually.TrueAsync(
            async () => await Database.SortedSetScoreAsync($"{stream}:schedule", timer) is not 1, $"the timer {timer} fires", LongBound);
        return true;
    }

    public async Task<OrderState> GetOrderAsync(string orderId)
        => (await Orders.GetFromJsonAsync<OrderState>($"/orders/{orderId}"))!;

    public async Task<OrderPageState> ListOrdersAsync(string customer, int limit = 100, string? cursor = null)
        => (await Orders.GetFromJsonAsync<OrderPageState>(
            $"/orders?userId={Uri.EscapeDataString(customer)}&limit={limit}{(cursor is null ? "" : $"&cursor={cursor}")}"))!;

    public async Task DeleteOrderAsync(string orderId)
    {
        using var response = await Orders.DeleteAsync($"/orders/{orderId}");
        Assert.Equal(HttpStatusCode.NoContent, response.StatusCode);
    }

    /// <summary>Runs the job that deletes old orders, as if some time had passed.</summary>
    public Task DeleteOldOrdersAsync(TimeSpan later, TimeSpan? retentionPeriod = null)
    {
        var options = new AspireRedis.Orders.OrderOptions();
        options.RetentionPeriod = retentionPeriod ?? options.RetentionPeriod;
        var job = ActivatorUtilities.CreateInstance<AspireRedis.Orders.DeleteOldOrders>(
            OrdersInstance.Get<IServiceProvider>(), Microsoft.Extensions.Options.Options.Create(options));
        return job.RunAsync(new("delete-old-orders", null, DateTimeOffset.UtcNow + later), default);
    }

    public Task WaitForStatusAsync(string orderId, string status) => UntilAsync(
        async () => Assert.Equal(status, (await GetOrderAsync(orderId)).Status), $"order {orderId} is {status}");

    public async Task<StockState> GetStockAsync(string sku) => (await Inventory.GetFromJsonAsync<StockState>($"/products/{sku}"))!;

    /// <summary>Returns the number of available items.</summary>
    public async Task<int> StockAsync(string sku) => (int)(await GetStockAsync(sku)).Available;

    public async Task<long> UnitsSoldAsync(string sku)
        => (await Inventory.GetFromJsonAsync<SalesState>($"/products/{sku}/sales"))!.UnitsSold;

    public Task WaitForUnitsSoldAsync(string sku, long units) => UntilAsync(
        async () => Assert.Equal(units, await UnitsSoldAsync(sku)), $"{units} items of {sku} are counted as sold");

    /// <summary>Waits until all events are handled, and then checks a product's items.</summary>
    public async Task AssertItemsAsync(string sku, long available, long reserved = 0, long sold = 0)
    {
        await WaitUntilSettledAsync();
        Assert.Equal((new StockState(available + reserved, reserved, available), sold),
            (await GetStockAsync(sku), await UnitsSoldAsync(sku)));
    }

    /// <summary>Returns all emails in the pickup folder. A repeated email replaces the file of the first one.</summary>
    public IEnumerable<Mail> ReadMails() => Directory.GetFiles(_shop.MailDirectory, "*.eml").Select(file => _parsedMails.GetOrAdd(file, _ =>
    {
        using var mail = MimeMessage.Load(file);
        return new Mail(mail.Headers["X-Order-Id"]!, mail.MessageId!, mail.To.Mailboxes.Single().Address, mail.Subject!, mail.TextBody!);
    }));

    public IReadOnlyList<Mail> MailsAbout(string orderId) => [.. ReadMails().Where(mail => mail.OrderId == orderId)];

    public IReadOnlyList<Mail> MailsTo(string recipient) => [.. ReadMails().Where(mail => mail.To == recipient)];

    /// <summary>Waits for the email about an order, and checks that there is only one.</summary>
    public async Task<Mail> WaitForMailAsync(string orderId, TimeSpan? bound = null)
    {
        await (_memory?.WaitUntilIdleAsync()
            ?? Eventually.TrueAsync(() => MailsAbout(orderId).Count > 0, $"an email about order {orderId} is sent", bound ?? LongBound));
        return Assert.Single(MailsAbout(orderId));
    }

    /// <summary>Returns the keys of a stream, one for each partition.</summary>
    public IEnumerable<string> StreamsOf(string stream)
        => Enumerable.Range(0, Partitions.Orders.Count).Select(i => $"{stream}:{{{PartitionsOf(stream).Name}:{i}}}");

    /// <summary>Returns the key of the stream's partition for an order id or a SKU.</summary>
    public string StreamOf(string stream, string id) => $"{stream}:{PartitionsOf(stream).TagOf(id)}";

    /// <summary>Returns all entries about an order in a stream.</summary>
    public async Task<IReadOnlyList<StreamEntry>> EntriesAsync(string stream, string orderId)
        => [.. (await Database.StreamRangeAsync(StreamOf(stream, orderId)))
            .Where(entry => entry["orderId"] == orderId)];

    /// <summary>Returns the fields of an event that requests another email about a confirmed order.</summary>
    public async Task<NameValueEntry[]> NewMailRequestAsync(string orderId, string subject)
        => [.. Assert.Single(await EntriesAsync(Mails, orderId)).Values.Select(field => field.Name == "subject" ? new(field.Name, subject)
            : field.Name == "event_id" ? new(field.Name, $"{Guid.NewGuid()}") : field)];

    public async Task<IReadOnlyList<string>> KeysAsync(string pattern)
    {
        List<string> keys = [];
        foreach (var primary in Database.Multiplexer.GetServers().Where(s => s is { IsConnected: true, IsReplica: false }))
        {
            keys.AddRange(await primary.KeysAsync(pattern: pattern, pageSize: 1000).Select(key => (string)key!).ToListAsync());
        }
        return [.. keys.Distinct()];
    }

    /// <summary>Waits until orders are confirmed and mailed. Checks that each has one event, one email request and one email.</summary>
    public async Task AssertConfirmedAndMailedOnceAsync(params IEnumerable<string> orderIds)
    {
        foreach (var orderId in orderIds)
        {
            await WaitForStatusAsync(orderId, "confirmed");
            Assert.EndsWith("is confirmed", (await WaitForMailAsync(orderId)).Subject, StringComparison.Ordinal);
            Assert.Equal((1, 1), _memory is null
                ? ((await EntriesAsync(OrderEvents, orderId)).Count, (await EntriesAsync(Mails, orderId)).Count)
                : (_memory.Published<OrderPlaced>().Count(placed => placed.OrderId == orderId),
                    _memory.Published<EmailRequested>().Count(mail => mail.OrderId == orderId)));
        }
    }

    /// <summary>
    /// Waits until an order can be placed, confirmed and emailed. After a fault, a service that is still reconnecting may respond with
    /// status 503, although all servers are healthy again.
    /// </summary>
    public async Task WaitUntilWorkingAsync()
    {
        await Redis.WaitUntilCompleteAsync();
        var sku = NewSku();
        await Eventually.HoldsAsync(
            async () =>
            {
                await PutProductAsync(sku, stock: 1000);
                var answer = await PlaceOrderAsync(OrderRequest.For(sku));
                await WaitForMailAsync(answer.OrderId, TimeSpan.FromSeconds(10));
                await WaitUntilSettledAsync(TimeSpan.FromSeconds(10));
            },
            "the system accepts and confirms orders", LongBound);
    }

    /// <summary>Waits until every group has acknowledged all events that exist now. Ignores events that other tests append later.</summary>
    public async Task WaitUntilSettledAsync(TimeSpan? bound = null)
    {
        if (_memory is not null)
        {
            await _memory.WaitUntilIdleAsync();
            return;
        }
        foreach (var stream in Streams.SelectMany(StreamsOf))
        {
            var last = (await Database.StreamRangeAsync(stream, count: 1, messageOrder: Order.Descending))
                .Select(e => (string)e.Id!).FirstOrDefault();
            await Eventually.HoldsAsync(
                async () =>
                {
                    foreach (var group in last is null ? [] : await Database.StreamGroupInfoAsync(stream))
                    {
                        var pending = await Database.StreamPendingAsync(stream, group.Name);
                        Assert.True(Compare(group.LastDeliveredId!, last!) >= 0
                            && (pending.PendingMessageCount == 0 || Compare((string)pending.LowestPendingMessageId!, last!) > 0),
                            $"{stream}, group {group.Name}: delivered up to {group.LastDeliveredId} of {last}, "
                            + $"{pending.PendingMessageCount} pending");
                    }
                },
                "all events are handled", bound ?? LongBound);
        }

        static int Compare(string left, string right) => Parse(left).CompareTo(Parse(right));

        static (long Time, long Number) Parse(string id)
            => id.Split('-') is [var time, var number]
                ? (long.Parse(time, CultureInfo.InvariantCulture), long.Parse(number, CultureInfo.InvariantCulture)) : default;
    }

    public async ValueTask DisposeAsync()
    {
        await _shop.DisposeAsync();
        if (_connection is not null)
        {
            await _connection.CloseAsync(allowCommandsToComplete: false);
        }
        var refused = await RefusedCommands.OfAsync((_servers as LocalDeployment)?.Processes.Values ?? []);
        await (_servers?.DisposeAsync() ?? default);
        // Missing permissions are often detected only here, because services just log the failed command or retry it.
        Assert.True(refused.Count == 0, string.Join('\n', refused));
    }

    private Partitions PartitionsOf(string stream)
        => stream is OverdueReservations or Sales or SalesChanges ? Partitions.Products : Partitions.Orders;

    /// <summary>Waits until assertions hold. In memory, they must hold as soon as all work is done.</summary>
    private async Task UntilAsync(Func<Task> assertions, string what)
    {
        await (_memory?.WaitUntilIdleAsync() ?? Task.CompletedTask);
        await (_memory is null ? Eventually.HoldsAsync(assertions, what, LongBound) : assertions());
    }

    /// <summary>Fires a timer if it exists. In-memory tests advance the clock to its due time, so earlier timers fire too.</summary>
    private async Task<bool> TimeOutAsync(string stream, string id, string timer)
    {
        if (_memory is null)
        {
            return await FireTimerAsync(StreamOf(stream, id), timer);
        }
        var state = _memory.State;
        var found = state.Read(() => state.StreamOf(stream).Timers.FirstOrDefault(scheduled => scheduled.Name == timer));
        await _memory.AdvanceAsync(found?.DueAt - _memory.Clock.GetUtcNow() ?? TimeSpan.Zero);
        return found is not null;
    }

    // In production, the endpoint for the payment provider's reports does the same.
    private Task ReportPaymentAsync(string orderId, bool isAuthorized)
        => OrdersInstance.Get<IEventPublisher>().PublishAsync(
            new AspireRedis.Orders.PaymentResult(orderId, isAuthorized, OrdersInstance.Get<TimeProvider>().GetUtcNow()));
}
