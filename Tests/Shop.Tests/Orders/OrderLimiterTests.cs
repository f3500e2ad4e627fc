using System.IO.Pipelines;
using AspireRedis.Harness;
using AspireRedis.Orders;
using AspireRedis.Orders.Placing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace AspireRedis.Shop.Tests.Orders;

[Trait("Speed", "Fast")]
public sealed class OrderLimiterTests : IDisposable
{
    private readonly OrderLimiter _limiter = new(Options.Create(new OrderOptions { MaxConcurrency = 1, MaxQueueLength = 1 }));
    private readonly ServiceProvider _services = new ServiceCollection().AddLogging().BuildServiceProvider();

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

    private async Task<int> PlaceAsync(Task work, Stream body)
    {
        var context = new DefaultHttpContext { RequestServices = _services, Request = { Body = body } };
        context.SetEndpoint(new Endpoint(null, new(new EnableRateLimitingAttribute("orders")), "POST /orders"));
        await _limiter.InvokeAsync(context, _ => Task.WhenAll(work, context.Request.Body.CopyToAsync(Stream.Null)))
            .WaitAsync(Eventually.DefaultBound);
        return context.Response.StatusCode;
    }
}
