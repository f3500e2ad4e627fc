using System.Net;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A proxy for Inventory.Api that forwards reservations, but never responds to requests that return items to stock.</summary>
internal sealed class StuckInventory : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly HttpClient _inventory;
    private readonly TaskCompletionSource _returning = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private StuckInventory(WebApplication app, string inventoryUrl)
    {
        _app = app;
        _inventory = ShopKeys.NewClient(new Uri(inventoryUrl));
        app.MapPut("/reservations/{orderId}", PassOnAsync);
        app.MapPut("/reservations/{orderId}/return", StayAsync);
    }

    /// <summary>Gets or sets a function that runs after Inventory.Api has responded and before the caller receives the response.</summary>
    public Func<string, Task> OnReserved { get; set; } = _ => Task.CompletedTask;

    public string Url => _app.Urls.Single();

    public static async Task<StuckInventory> StartAsync(string inventoryUrl)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        var app = builder.Build();
        app.Urls.Add(ShopServices.NewUrl());
        var inventory = new StuckInventory(app, inventoryUrl);
        await app.StartAsync();
        return inventory;
    }

    /// <summary>Waits until a request to return items has arrived.</summary>
    public Task WaitForReturnAsync(TimeSpan bound) => _returning.Task.WaitAsync(bound);

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        _inventory.Dispose();
    }

    private async Task PassOnAsync(HttpContext context)
    {
        using var body = new StreamContent(context.Request.Body);
        body.Headers.Add("Content-Type", context.Request.ContentType);
        using var response = await _inventory.PutAsync(new Uri(context.Request.Path, UriKind.Relative), body, context.RequestAborted);
        // Ignores the warm-up of Orders.Api, which asks for unknown products and may still be running on a busy machine.
        if (response.StatusCode != HttpStatusCode.NotFound)
        {
            await OnReserved((string)context.Request.RouteValues["orderId"]!);
        }
        context.Response.StatusCode = (int)response.StatusCode;
        context.Response.ContentType = response.Content.Headers.ContentType?.ToString();
        await response.Content.CopyToAsync(context.Response.Body, context.RequestAborted);
    }

    private async Task StayAsync(HttpContext context)
    {
        _returning.TrySetResult();
        await Task.Delay(Timeout.Infinite, context.RequestAborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
