using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Standby;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Shop.Tests.Orders;

[Trait("Speed", "Fast")]
public sealed class DurabilityMiddlewareTests
{
    [Fact]
    public async Task Replayed_response_is_not_sent_if_the_standby_fails_during_the_request()
    {
        var store = DispatchProxy.Create<IRedisStore, StoreWithStandby>();
        using var sent = new MemoryStream();
        var http = new DefaultHttpContext();
        http.SetEndpoint(new Endpoint(null, new EndpointMetadataCollection(new EndpointNameMetadata("PlaceOrder")), null));
        http.Request.Headers["Durability"] = "region";
        http.Response.Body = sent;
        var middleware = new DurabilityMiddleware(LoseStandbyAndReplayAsync, store);

        await Assert.ThrowsAsync<TimeoutException>(() => middleware.InvokeAsync(http));

        Assert.Equal(0, sent.Length);

        Task LoseStandbyAndReplayAsync(HttpContext context)
        {
            ((StoreWithStandby)store).IsStandbyLost = true;
            context.Response.Headers["Idempotent-Replayed"] = "true";
            return context.Response.WriteAsync("the response of another attempt");
        }
    }

    /// <summary>A store that finds no order, and fails once its standby is lost.</summary>
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy derives a class from it at run time.")]
    internal class StoreWithStandby : DispatchProxy
    {
        public bool IsStandbyLost { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            if (IsStandbyLost)
            {
                throw new TimeoutException();
            }
            return Task.FromResult<Order?>(null);
        }
    }
}
