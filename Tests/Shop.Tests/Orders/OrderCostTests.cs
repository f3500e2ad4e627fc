using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>A shop with a replica, whose commands and keys no other test class changes.</summary>
public sealed class CountedShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(new() { Replicas = 1 }));

/// <summary>Counts the round trips, commands and bytes of orders with one line and an idempotency key.</summary>
public sealed class OrderCostTests(CountedShopFixture fixture, ITestOutputHelper output) : IClassFixture<CountedShopFixture>
{
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Order_request_takes_six_round_trips_and_two_replica_waits()
    {
        var sku = await _shop.NewProductAsync(stock: 100);
        await PlaceManyAsync(sku, 1);
        var groups = _shop.OrdersInstance.Get<IConsumerGroups>();
        await groups.PauseAsync(ShopSystem.OrderEvents, "payments");
        List<List<string>> requests = [];
        try
        {
            // Background work can only add commands, so the request with the fewest counts.
            for (var i = 0; i < 10; i++)
            {
                requests.Add(await MonitorOrderAsync(sku));
            }
        }
        finally
        {
            await groups.ResumeAsync(ShopSystem.OrderEvents, "payments");
        }

        var commands = requests.MinBy(request => request.Count)!;
        output.WriteLine(string.Join(' ', commands));
        // A WAIT follows its commit on the same connection. A service sends its reads together, unless a script is between them.
        var roundTrips = Regex.Count(string.Join(' ', commands), "EVALSHA|((M|H)?GET ?)+");
        Assert.InRange(roundTrips, 4, 6);
        Assert.Equal(2, commands.Count(command => command == "WAIT"));
    }

    [Fact]
    public async Task Single_order_uses_a_bounded_number_of_commands()
    {
        // Concurrent orders share commands. How many depends on the speed of the machine, so orders.redis_commands
        // in the benchmark measures that. A single order shares no consumer calls with others, so it needs about 300 commands.
        var sku = await _shop.NewProductAsync(stock: 100);
        await PlaceManyAsync(sku, 1);
        Dictionary<string, double> fewest = [];

        for (var i = 0; i < 20; i++)
        {
            var before = await CountCommandsAsync();
            await PlaceManyAsync(sku, 1);
            foreach (var (command, total) in await CountCommandsAsync())
            {
                // Background work can only add calls, so the lowest number counts.
                var calls = total - before.GetValueOrDefault(command);
                fewest[command] = Math.Min(calls, fewest.GetValueOrDefault(command, calls));
            }
        }

        string[] sentByTest = ["info", "xinfo|groups", "xpending", "xrevrange"];
        var ofOrder = fewest.Where(command => !sentByTest.Contains(command.Key)).ToDictionary();
        output.WriteLine($"{ofOrder.Values.Sum()} commands: {string.Join(' ', ofOrder.Where(command => command.Value > 0))}");
        Assert.InRange(ofOrder.Values.Sum(), 1, 311);
    }

    [Fact]
    public async Task Paid_order_uses_2000_bytes_after_an_hour_and_900_bytes_permanently()
    {
        const int Count = 200;
        var sku = await _shop.NewProductAsync(stock: 1000);
        await PlaceManyAsync(sku, 1);
        var before = await MeasureAsync();

        // Each batch of paid orders leaves one sales event. With a backlog, their number does not depend on the speed of the machine.
        var groups = _shop.InventoryInstance.Get<IConsumerGroups>();
        await groups.PauseAsync("events:order-paid", "stock");
        await OrderAsync(sku, Count);
        await groups.ResumeAsync("events:order-paid", "stock");
        await _shop.WaitUntilSettledAsync();

        var after = await MeasureAsync();
        var added = after.ToDictionary(kind => kind.Key, kind => (kind.Value - before.GetValueOrDefault(kind.Key)) / Count);
        output.WriteLine(string.Join('\n', added.Where(kind => kind.Value > 0).Select(kind => $"{kind.Key}: {kind.Value}")));
        Assert.InRange(added.Where(kind => kind.Key.Lifetime > s_hour).Sum(kind => kind.Value), 1, 2000);
        var permanent = added.Where(kind => kind.Key.Lifetime > TimeSpan.FromDays(1)).ToList();
        Assert.InRange(permanent.Sum(kind => kind.Value), 1, 900);
        Assert.InRange(permanent.Where(kind => kind.Key.Name != "monthly-sales:history").Sum(kind => kind.Value), 1, 830);
    }

    [Fact]
    public async Task Invalid_and_rejected_requests_leave_no_keys_after_two_minutes()
    {
        var soldOut = await _shop.NewProductAsync(stock: 0);
        await SendRefusedAsync();
        await _shop.WaitUntilSettledAsync();
        var before = await _shop.KeysAsync("*");

        for (var i = 0; i < 5; i++)
        {
            await SendRefusedAsync();
        }

        // The number of receipts and of keys for groups does not depend on the requests.
        var added = (await _shop.KeysAsync("*")).Except(before).Where(key => !Regex.IsMatch(key, "^commit:|job[:-]|^group:|:state:"));
        foreach (var key in added)
        {
            var timeToLive = await _shop.Database.KeyTimeToLiveAsync(key);
            Assert.True(timeToLive <= TimeSpan.FromMinutes(2) || !await _shop.Database.KeyExistsAsync(key), $"{key}: {timeToLive}");
        }

        async Task SendRefusedAsync()
        {
            var invented = new OrderRequest("88", "anna@example.org", [new(soldOut, 1), new(ShopSystem.NewSku(), 1)]);
            await SendAsync(new { }, HttpStatusCode.BadRequest);
            await SendAsync(OrderRequest.For(soldOut), HttpStatusCode.Conflict);
            await SendAsync(OrderRequest.For(ShopSystem.NewSku()), HttpStatusCode.NotFound);
            await SendAsync(invented, HttpStatusCode.NotFound);
            await SendAsync(OrderRequest.For(soldOut), HttpStatusCode.UnprocessableEntity, durability: "region");
        }

        async Task SendAsync(object body, HttpStatusCode expected, string? durability = null)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, "/orders") { Content = JsonContent.Create(body) };
            request.Headers.Add("Idempotency-Key", Guid.NewGuid().ToString());
            if (durability is not null)
            {
                request.Headers.Add("Durability", durability);
            }
            using var response = await _shop.Orders.SendAsync(request);
            await response.AssertProblemAsync(expected);
        }
    }

    /// <summary>Places orders, four at a time and each for a new customer, and waits until all their events are handled.</summary>
    private async Task PlaceManyAsync(string sku, int count)
    {
        await OrderAsync(sku, count);
        await _shop.WaitUntilSettledAsync();
    }

    private Task OrderAsync(string sku, int count)
    {
        return Parallel.ForAsync(0, count, new ParallelOptions { MaxDegreeOfParallelism = 4 }, async (i, _) =>
            await _shop.PlaceOrderAsync(OrderRequest.For(sku, userId: $"{sku}-{count}-{i}"), Guid.NewGuid().ToString()));
    }

    /// <summary>Places an order. Returns the names of the commands that the services have sent for it.</summary>
    private async Task<List<string>> MonitorOrderAsync(string sku)
    {
        var primary = _shop.Redis.Topology.Primary;
        using var client = new TcpClient("127.0.0.1", primary.Port);
        using var reader = new StreamReader(client.GetStream());
        await client.GetStream().WriteAsync(Encoding.UTF8.GetBytes($"AUTH {_shop.Redis.Topology.Options.Password}\r\nMONITOR\r\n"));
        Assert.Equal("+OK", await reader.ReadLineAsync());
        Assert.Equal("+OK", await reader.ReadLineAsync());

        var order = await _shop.PlaceOrderAsync(OrderRequest.For(sku), Guid.NewGuid().ToString());
        await _shop.Database.ExecuteAsync("ECHO", "end of the request");

        List<string> commands = [];
        HashSet<string> connections = [];
        string? previous = null;
        while (true)
        {
            var line = (await reader.ReadLineAsync().WaitAsync(ShopSystem.LongBound))!;
            if (line.Contains("end of the request", StringComparison.Ordinal))
            {
                return commands;
            }
            // Consumers also send WAIT, so it counts only after a command of the request on the same connection.
            var connection = line.Split(' ')[2];
            if (line.Contains("\"WAIT\"", StringComparison.Ordinal) && connections.Remove(connection))
            {
                commands.Add("WAIT");
            }
            var isOfRequest = Regex.IsMatch(line, $"idempotency|ratelimit|abandoned|{order.OrderId}|{sku}");
            if (isOfRequest && !line.Contains(" lua] ", StringComparison.Ordinal))
            {
                var separator = connection == previous ? "" : "| ";
                commands.Add(separator + line.Split('"')[1]);
                previous = connection;
                connections.Add(connection);
            }
        }
    }

    /// <summary>Returns the number of calls of each command, including those in scripts.</summary>
    private async Task<Dictionary<string, double>> CountCommandsAsync()
    {
        var info = (string)(await _shop.Database.ExecuteAsync("INFO", "commandstats"))!;
        return Regex.Matches(info, @"cmdstat_(\S+):calls=(\d+)")
            .ToDictionary(match => match.Groups[1].Value, match => double.Parse(match.Groups[2].Value, CultureInfo.InvariantCulture));
    }

    /// <summary>Returns the bytes of all keys, by their kind.</summary>
    private async Task<Dictionary<KeyKind, long>> MeasureAsync()
    {
        Dictionary<KeyKind, long> sizes = [];
        // Receipts, reports, locks and jobs do not belong to an order.
        foreach (var key in (await _shop.KeysAsync("*")).Where(key => !Regex.IsMatch(key, "^commit:|^redis:|lock:|job[:-]")))
        {
            var kind = new KeyKind(key.Split(":{")[0], await LifetimeOfAsync(key));
            var bytes = (long?)await _shop.Database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", "0");
            sizes[kind] = sizes.GetValueOrDefault(kind) + (bytes ?? 0);
        }
        return sizes;
    }

    /// <summary>Returns the time for which a key, or an entry of a stream, is kept. It is rounded up to hours.</summary>
    private async Task<TimeSpan> LifetimeOfAsync(string key)
    {
        var stream = ShopSystem.Streams.FirstOrDefault(name => _shop.StreamsOf(name).Contains(key));
        if (stream is not null)
        {
            return _shop.OrdersInstance.Get<IConfiguration>().GetValue<TimeSpan>("Redis:StreamRetentionPeriod");
        }
        var timeToLive = await _shop.Database.KeyTimeToLiveAsync(key);
        return timeToLive is null ? TimeSpan.MaxValue : TimeSpan.FromHours(Math.Ceiling(timeToLive.Value.TotalHours));
    }

    private sealed record KeyKind(string Name, TimeSpan Lifetime);
}
