using AspireRedis.Harness;
using AspireRedis.WebDefaults;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Orders;

/// <summary>Tests the limiter with its default options.</summary>
[Trait("Speed", "Fast")]
public sealed class OrderLimiterTests : IDisposable
{
    private readonly FakeTimeProvider _clock = new();
    private readonly OrderLimiterOptions _options = new();
    private readonly TaskCompletionSource<bool> _pause = new();
    private readonly OrderLimiter _limiter;

    public OrderLimiterTests() => _limiter = new(Options.Create(_options), _clock);

    public void Dispose() => _limiter.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(1000)]
    public async Task No_order_is_refused_after_a_pause_of_five_seconds_at_fifty_a_second(int products)
    {
        List<Task<Admission>> orders = [];
        for (var number = 0; number < 250; number++)
        {
            orders.Add(PlaceAsync(_pause.Task, $"sku-{number % products}"));
            _clock.Advance(TimeSpan.FromMilliseconds(20));
        }

        _pause.SetResult(true);

        Assert.All(await Task.WhenAll(orders), admission => Assert.Equal(Admission.Admitted, admission));
        Assert.Equal(HealthStatus.Healthy, await HealthAsync());
    }

    [Fact]
    public async Task Orders_for_a_locked_product_delay_no_other_product_even_if_their_queue_is_full()
    {
        var sofas = Stall(1000, _ => "sofa");

        Assert.Equal(Admission.ProductBusy, await sofas[^1]);
        Assert.Equal(Admission.Admitted, await PlaceQuicklyAsync());
    }

    [Fact]
    public async Task Orders_for_the_many_products_of_a_lost_shard_give_up_their_permits()
    {
        var running = 0;
        for (var round = 1; round <= 10; round++)
        {
            for (var number = 0; number < 30; number++)
            {
                _ = _limiter.TryRunAsync([$"lost-{round}-{number}"], StallAsync, CancellationToken.None);
            }

            Assert.Equal(Admission.Admitted, await PlaceQuicklyAsync());
            await Eventually.TrueAsync(() => running == 30 * round, "all orders have started");
            _clock.Advance(TimeSpan.FromSeconds(0.5));
        }

        Task<bool> StallAsync()
        {
            Interlocked.Increment(ref running);
            return _pause.Task;
        }
    }

    [Fact]
    public async Task Order_passes_after_half_a_second_even_if_only_orders_for_a_lost_shard_came_before()
    {
        Stall(300, number => $"lost-{number}");

        _clock.Advance(TimeSpan.FromSeconds(0.5));

        Assert.Equal(Admission.Admitted, await PlaceQuicklyAsync());
    }

    [Fact]
    public async Task Baskets_that_wait_for_a_locked_product_do_not_delay_their_other_products()
    {
        Stall(100, _ => "sofa");
        var baskets = Enumerable.Range(0, 100).Select(_ => PlaceAsync(_pause.Task, "lamp", "sofa")).ToList();

        Assert.Equal(Admission.Admitted, await PlaceQuicklyAsync());
        Assert.DoesNotContain(baskets, basket => basket.IsCompleted);
    }

    [Fact]
    public async Task Lasting_overload_is_refused_after_ten_seconds_and_then_after_one()
    {
        Stall(_options.MaxConcurrency - 1, number => $"sku-{number}");
        await PlaceAsync(Task.FromResult(false), "invalid");
        Stall(1, _ => "last");

        foreach (var seconds in new[] { 10, 1 })
        {
            var waiting = PlaceQuicklyAsync();
            _clock.Advance(TimeSpan.FromSeconds(seconds));
            Assert.Equal(Admission.Overloaded, await waiting);
            Stall(1, _ => "probe");
        }

        Assert.Equal(HealthStatus.Degraded, await HealthAsync());
        _clock.Advance(TimeSpan.FromSeconds(5));
        Assert.Equal(HealthStatus.Healthy, await HealthAsync());
    }

    [Fact]
    public async Task Failed_orders_with_the_same_products_in_any_order_return_their_permits()
    {
        var orders = Enumerable.Range(0, 200).Select(n => PlaceAsync(_pause.Task, n % 2 == 0 ? ["lamp", "sofa"] : ["sofa", "lamp"])).ToList();

        _pause.SetException(new InvalidDataException());

        await Assert.AllAsync(orders, order => Assert.ThrowsAsync<InvalidDataException>(() => order));
        Assert.Equal(Admission.Admitted, await PlaceQuicklyAsync());
    }

    private List<Task<Admission>> Stall(int count, Func<int, string> skuOf)
        => [.. Enumerable.Range(0, count).Select(number => PlaceAsync(_pause.Task, skuOf(number)))];

    private async Task<HealthStatus> HealthAsync() => (await _limiter.CheckHealthAsync(new())).Status;

    private Task<Admission> PlaceQuicklyAsync() => PlaceAsync(Task.FromResult(true), "lamp");

    private Task<Admission> PlaceAsync(Task<bool> work, params string[] skus)
        => _limiter.TryRunAsync(skus, () => work, CancellationToken.None).WaitAsync(Eventually.DefaultBound);
}
