using System.Net;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>
/// Plays random sequences against the services, and compares the stock and the money with a model. Most steps do not wait for the events of
/// earlier ones, so they race. A seed therefore repeats the choices, but not always their outcomes. The test's output lists the steps.
/// </summary>
public sealed class RandomSequenceTests(ITestOutputHelper output)
{
    [Fact]
    public Task Stock_and_money_add_up_after_a_random_sequence() => PlayAsync(seed: 1, steps: 200, partitions: 2);

    [Theory]
    [Trait("Speed", "Long")]
    [InlineData(2, 1)]
    [InlineData(3, 1)]
    [InlineData(4, 4)]
    [InlineData(5, 4)]
    public Task Stock_and_money_add_up_after_long_random_sequences(int seed, int partitions) => PlayAsync(seed, steps: 1500, partitions);

    private async Task PlayAsync(int seed, int steps, int partitions)
    {
        await using var shop = await ShopSystem.StartManualAsync(partitions);
        await new Sequence(shop, new Random(seed), output).PlayAsync(steps);
    }

    /// <summary>An order as its customer knows it.</summary>
    private sealed record Purchase(string OrderId, OrderRequest Request, string Key)
    {
        public string Status { get; set; } = "placed";

        public bool IsOpen => Status is "placed" or "awaitingPayment";

        public bool IsDeleted { get; set; }

        /// <summary>Gets or sets a value indicating whether the gateway has reported a payment to the shop.</summary>
        public bool IsReported { get; set; }
    }

    private sealed class Sequence(ShopSystem shop, Random random, ITestOutputHelper output)
    {
        private static readonly string[] s_skus = ["chair", "lamp", "sofa"];

        // The items that were delivered, corrected by the counts.
        private readonly Dictionary<string, long> _supply = s_skus.ToDictionary(sku => sku, _ => 8L);
        private readonly List<Purchase> _orders = [];
        private readonly List<(string OrderId, OrderRequestLine Line)> _abandoned = [];
        private readonly List<(string Path, long Quantity)> _stockChanges = [];
        private int _step;

        public async Task PlayAsync(int steps)
        {
            await Task.WhenAll(s_skus.Select(sku => shop.PutProductAsync(sku, (int)_supply[sku])));
            Func<Task>[] actions =
            [
                OrderAsync, OrderAsync, OrderAsync, OrderAsync, RepeatOrderAsync, AbandonAsync, PayAsync, PayAsync, PayAsync,
                PayWithoutReportAsync, DeclineAsync, DeclineAsync, TimeOutPaymentAsync, TimeOutPaymentAsync, TimeOutReservationAsync,
                DeliverAsync, CountAsync, RepeatStockChangeAsync, DeleteAsync, RepeatEventAsync, CheckAsync,
            ];
            await OrderAsync();
            await DeliverAsync();
            for (_step = 1; _step <= steps; _step++)
            {
                await Pick(actions)();
            }

            // In the end, all reports arrive and all timers fire.
            await CheckAsync();
            await Task.WhenAll(_orders.Where(order => shop.Gateway.IsPaid(order.OrderId) && !order.IsReported).Select(PayAsync));
            await Task.WhenAll(_orders.Select(order => shop.TimeOutPaymentAsync(order.OrderId)));
            await Task.WhenAll(_abandoned.Select(items => shop.TimeOutReservationAsync(items.OrderId, items.Line.Sku)));
            _abandoned.Clear();
            await CheckAsync();
            Assert.DoesNotContain(_orders, order => order.IsOpen);
            // Otherwise, the sequence would prove little.
            Assert.InRange(_orders.DistinctBy(order => order.Status).Count(), 3, 4);
        }

        private async Task CheckAsync()
        {
            await shop.WaitUntilSettledAsync();
            await Task.WhenAll(_orders.Where(order => !order.IsDeleted).Select(ReadStatusAsync));
            var refunds = shop.Gateway.Refunds.ToHashSet();
            foreach (var order in _orders)
            {
                var (isPaid, isRefunded) = (shop.Gateway.IsPaid(order.OrderId), refunds.Contains(order.OrderId));
                Assert.True(order.Status == "confirmed" ? isPaid && !isRefunded : isRefunded ? isPaid && !order.IsOpen : !order.IsReported,
                    $"Order {order.OrderId} is {order.Status}. Paid: {isPaid}. Refunded: {isRefunded}.");
            }
            foreach (var sku in s_skus)
            {
                var (stock, sold) = (await shop.GetStockAsync(sku), await shop.UnitsSoldAsync(sku));
                Log($"check {sku}: {stock}, {sold} sold");
                Assert.Equal((SoldOf(sku), ReservedOf(sku)), (sold, stock.Reserved));
                Assert.Equal(_supply[sku], sold + stock.Reserved + stock.Available);
            }
        }

        private async Task OrderAsync()
        {
            var request = new OrderRequest($"{random.Next(3)}", "anna@example.org",
                [.. Enumerable.Range(0, random.Next(1, 3)).Select(_ => NewLine()).DistinctBy(line => line.Sku)]);
            using var response = await shop.PostOrderAsync(request, IdempotencyKey.Of(_step));
            var answer = await OrderAnswer.ReadAsync(response);
            Log($"order {string.Join(", ", request.Lines)}: {answer?.OrderId}");
            if (answer is null)
            {
                await response.AssertProblemAsync(HttpStatusCode.Conflict, ProblemTypes.OutOfStock);
                return;
            }
            _orders.Add(new(answer.OrderId, request, IdempotencyKey.Of(_step)));
        }

        private async Task RepeatOrderAsync()
        {
            var order = PickOrder("repeat");
            using var response = await shop.PostOrderAsync(order.Request, order.Key);
            Assert.Equal((HttpStatusCode.Created, order.OrderId),
                (response.StatusCode, (await OrderAnswer.ReadAsync(response))?.OrderId));
        }

        // Simulates a crash of Orders.Api between the reservation and the order.
        private async Task AbandonAsync()
        {
            var (orderId, line) = (ShopSystem.NewOrderId(), NewLine());
            using var response = await shop.ReserveAsync(orderId, [line]);
            Log($"abandon {line}: {orderId} {response.StatusCode}");
            if (response.StatusCode != HttpStatusCode.Conflict)
            {
                _abandoned.Add((orderId, line));
            }
        }

        private Task PayAsync() => PayAsync(PickOrder("pay"));

        private Task PayAsync(Purchase order)
        {
            order.IsReported = true;
            return shop.PayAsync(order.OrderId);
        }

        private Task PayWithoutReportAsync()
        {
            shop.Gateway.Pay(PickOrder("pay without a report").OrderId);
            return Task.CompletedTask;
        }

        private Task DeclineAsync() => shop.DeclineAsync(PickOrder("decline").OrderId);

        private async Task TimeOutPaymentAsync() => await shop.TimeOutPaymentAsync(PickOrder("time out the payment of").OrderId);

        private async Task TimeOutReservationAsync()
        {
            var order = PickOrder("time out the oldest abandoned reservation, and that of");
            await shop.TimeOutReservationAsync(order.OrderId, Pick(order.Request.Lines).Sku);
            if (_abandoned is [var (orderId, line), ..])
            {
                Assert.True(await shop.TimeOutReservationAsync(orderId, line.Sku));
                _abandoned.RemoveAt(0);
            }
        }

        private Task DeliverAsync()
        {
            var (sku, quantity) = (Pick(s_skus), random.Next(1, 10));
            _supply[sku] += quantity;
            return ChangeStockAsync($"{sku}/deliveries/{_step}", quantity);
        }

        private async Task CountAsync()
        {
            // A count excludes the sold items, so the model must know which ones are sold.
            await CheckAsync();
            var sku = Pick(s_skus);
            var counted = Math.Max(ReservedOf(sku), _supply[sku] - SoldOf(sku) + random.Next(-2, 3));
            _supply[sku] = SoldOf(sku) + counted;
            await ChangeStockAsync($"{sku}/counts/{_step}", counted);
        }

        private Task RepeatStockChangeAsync()
        {
            var (path, quantity) = Pick(_stockChanges);
            return ChangeStockAsync(path, quantity);
        }

        private async Task ChangeStockAsync(string path, long quantity)
        {
            Log($"{path}: {quantity}");
            _stockChanges.Add((path, quantity));
            await shop.ChangeStockAsync(path, quantity);
        }

        private async Task DeleteAsync()
        {
            if (PickOrder("delete") is { IsDeleted: false } order && !(await ReadStatusAsync(order)).IsOpen)
            {
                await shop.DeleteOrderAsync(order.OrderId);
                order.IsDeleted = true;
            }
        }

        private async Task RepeatEventAsync()
        {
            var stream = Pick([.. ShopSystem.Streams.SelectMany(shop.StreamsOf)]);
            foreach (var entry in await shop.Database.StreamRangeAsync(stream, count: 3, messageOrder: Order.Descending))
            {
                Log($"repeat {entry["event_type"]} of {entry["orderId"]}");
                await shop.Database.StreamAddAsync(stream, entry.Values);
            }
        }

        private async Task<Purchase> ReadStatusAsync(Purchase order)
        {
            var status = (await shop.GetOrderAsync(order.OrderId)).Status;
            Assert.True(order.IsOpen || status == order.Status || (order.Status, status) is ("rejected" or "cancelled", "refunded"),
                $"Order {order.OrderId} has changed from {order.Status} to {status}.");
            order.Status = status;
            return order;
        }

        private long SoldOf(string sku) => ItemsOf(sku, _orders.Where(order => order.Status == "confirmed"));

        private long ReservedOf(string sku) => ItemsOf(sku, _orders.Where(order => order.IsOpen))
            + _abandoned.Where(items => items.Line.Sku == sku).Sum(items => items.Line.Quantity);

        private static long ItemsOf(string sku, IEnumerable<Purchase> orders)
            => orders.SelectMany(order => order.Request.Lines).Where(line => line.Sku == sku).Sum(line => line.Quantity);

        private OrderRequestLine NewLine() => new(Pick(s_skus), random.Next(1, 4));

        // Prefers recent orders, so that several events of one order meet.
        private Purchase PickOrder(string action)
        {
            var order = Pick(random.Next(5) == 0 ? _orders : _orders[^Math.Min(4, _orders.Count)..]);
            Log($"{action} {order.OrderId}");
            return order;
        }

        private T Pick<T>(IReadOnlyList<T> items) => items[random.Next(items.Count)];

        private void Log(string text) => output.WriteLine($"{_step}: {text}");
    }
}
