using System.IO.Pipelines;
using System.Text;
using AspireRedis.Harness;
using AspireRedis.Orders;
using AspireRedis.Orders.Placing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Orders;

[Trait("Speed", "Fast")]
public sealed class OrderLimiterTests : IDisposable
{
    private readonly FakeTimeProvider _clock = new();
    private readonly OrderLimiter _limiter;
    private readonly ServiceProvider _services = new ServiceCollection().AddLogging().BuildServiceProvider();

    public OrderLimiterTests() => _limiter = new(Options.Create(new OrderOptions { MaxConcurrency = 1, MaxQueueLength = 1 }), _clock);

    public void Dispose()
    {
        _limiter.Dispose();
        _services.Dispose();
    }

    [Fact]
    public async Task Full_queue_refuses_its_oldest_order_and_does_not_delay_other_endpoints()
    {
        var inventory = new TaskCompletionSource();
        var running = PlaceAsync(inventory.Task, Stream.Null);
        var oldest = PlaceAsync(Task.CompletedTask, Stream.Null);
        var newest = PlaceAsync(Task.CompletedTask, Stream.Null);

        Assert.Equal(503, await oldest);
        await _limiter.InvokeAsync(new DefaultHttpContext(), _ => Task.CompletedTask).WaitAsync(Eventually.DefaultBound);
        Assert.False(newest.IsCompleted);

        inventory.SetResult();
        Assert.Equal(200, await running);
        Assert.Equal(200, await newest);
    }

    [Fact]
    public async Task Client_that_sends_its_body_slowly_delays_no_other_order()
    {
        var body = new Pipe();
        var slow = PlaceAsync(Task.CompletedTask, body.Reader.AsStream());

        Assert.Equal(200, await PlaceAsync(Task.CompletedTask, Stream.Null));

        await body.Writer.CompleteAsync();
        Assert.Equal(200, await slow);
    }

    [Fact]
    public async Task Order_that_waits_for_a_locked_product_delays_the_next_order_by_one_second()
    {
        var stocktake = new TaskCompletionSource();
        var slow = PlaceAsync(stocktake.Task, Stream.Null);
        var next = PlaceAsync(Task.CompletedTask, Stream.Null);

        _clock.Advance(TimeSpan.FromSeconds(1));

        Assert.Equal(200, await next);
        stocktake.SetException(new InvalidDataException());
        await Assert.ThrowsAsync<InvalidDataException>(() => slow);
    }

    [Fact]
    public async Task Further_orders_for_a_slow_product_take_no_permit_and_are_limited()
    {
        using var limiter = new OrderLimiter(Options.Create(new OrderOptions { MaxConcurrency = 8 }), _clock);
        var stocktake = new TaskCompletionSource();
        var first = PlaceAsync(limiter, stocktake.Task, OrderFor("sofa"));
        await PassSlowTimeAsync(limiter, isReleased: true);
        var chairs = new TaskCompletionSource();
        var runningChairs = Enumerable.Range(0, 7).Select(_ => PlaceAsync(limiter, chairs.Task, OrderFor("chair"))).ToList();
        Assert.Equal(200, await PlaceAsync(limiter, Task.CompletedTask, OrderFor("lamp")));

        var second = PlaceAsync(limiter, stocktake.Task, OrderFor("sofa"));

        Assert.Equal(503, await PlaceAsync(limiter, stocktake.Task, OrderFor("sofa")));
        Assert.Equal(200, await PlaceAsync(limiter, Task.CompletedTask, OrderFor("lamp")));
        stocktake.SetResult();
        chairs.SetResult();
        Assert.All(await Task.WhenAll([first, second, .. runningChairs]), status => Assert.Equal(200, status));
    }

    [Fact]
    public async Task Slow_product_may_use_spare_permits_but_leaves_a_quarter_to_others()
    {
        using var limiter = new OrderLimiter(Options.Create(new OrderOptions { MaxConcurrency = 8 }), _clock);
        var coldStart = new TaskCompletionSource();
        var first = PlaceAsync(limiter, coldStart.Task, OrderFor("sofa"));
        var chairs = new TaskCompletionSource();
        _clock.Advance(TimeSpan.FromSeconds(0.5));
        var runningChairs = Enumerable.Range(0, 7).Select(_ => PlaceAsync(limiter, chairs.Task, OrderFor("chair"))).ToList();
        _clock.Advance(TimeSpan.FromSeconds(0.5));
        // All permits are taken, so the lamp order waits until the limiter marks the sofa order as slow and releases its permit.
        Assert.Equal(200, await PlaceAsync(limiter, Task.CompletedTask, OrderFor("lamp")));
        chairs.SetResult();
        await Task.WhenAll(runningChairs);

        var sofas = Enumerable.Range(0, 7).Select(_ => PlaceAsync(limiter, coldStart.Task, OrderFor("sofa"))).ToList();

        Assert.Equal(503, await PlaceAsync(limiter, coldStart.Task, OrderFor("sofa")));
        Assert.Equal(200, await PlaceAsync(limiter, Task.CompletedTask, OrderFor("lamp")));
        coldStart.SetResult();
        Assert.All(await Task.WhenAll([first, .. sofas]), status => Assert.Equal(200, status));
    }

    [Fact]
    public async Task Order_is_refused_after_two_seconds_and_the_health_is_degraded_for_five()
    {
        var inventory = new TaskCompletionSource();
        List<Task<int>> running = [];
        for (var i = 0; i < 2; i++)
        {
            // One order may be slow. The second keeps the only permit.
            running.Add(PlaceAsync(inventory.Task, OrderFor($"{i}")));
            await PassSlowTimeAsync(_limiter, isReleased: i == 0);
        }
        Assert.Equal(HealthStatus.Healthy, (await _limiter.CheckHealthAsync(new())).Status);
        var waiting = PlaceAsync(Task.CompletedTask, OrderFor("lamp"));

        _clock.Advance(TimeSpan.FromSeconds(2));

        Assert.Equal(503, await waiting);
        Assert.Equal(HealthStatus.Degraded, (await _limiter.CheckHealthAsync(new())).Status);
        inventory.SetResult();
        await Task.WhenAll(running);
        _clock.Advance(TimeSpan.FromSeconds(5));
        Assert.Equal(HealthStatus.Healthy, (await _limiter.CheckHealthAsync(new())).Status);
    }

    private async Task PassSlowTimeAsync(OrderLimiter limiter, bool isReleased)
    {
        _clock.Advance(TimeSpan.FromSeconds(1));
        if (isReleased)
        {
            // This order either gets the freed permit, or runs concurrently with the slow order.
            Assert.Equal(200, await PlaceAsync(limiter, Task.CompletedTask, Stream.Null));
        }
    }

    private static MemoryStream OrderFor(string sku) => new(Encoding.UTF8.GetBytes($$"""{"lines":[{"sku":"{{sku}}","quantity":1}]}"""));

    private Task<int> PlaceAsync(Task work, Stream body) => PlaceAsync(_limiter, work, body);

    private async Task<int> PlaceAsync(OrderLimiter limiter, Task work, Stream body)
    {
        var context = new DefaultHttpContext { RequestServices = _services, Request = { Body = body } };
        context.SetEndpoint(new Endpoint(null, new(new EnableRateLimitingAttribute("orders")), "POST /orders"));
        await limiter.InvokeAsync(context, _ => Task.WhenAll(work, context.Request.Body.CopyToAsync(Stream.Null)))
            .WaitAsync(Eventually.DefaultBound);
        return context.Response.StatusCode;
    }
}
