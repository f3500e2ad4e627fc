using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A proxy for Inventory.Api that lets a test act between a reservation and the placing of its order.</summary>
/// <remarks>It never answers a request for the list of products.</remarks>
internal sealed class InventoryProxy : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly HttpClient _inventory;

    private InventoryProxy(WebApplication app, string inventoryUrl)
    {
        _app = app;
        _inventory = ShopKeys.NewClient(new Uri(inventoryUrl));
        app.MapPut("/reservations/{orderId}", PassOnAsync);
        app.MapGet("/products", context => Task.Delay(Timeout.Infinite, context.RequestAborted));
    }

    /// <summary>Gets or sets a function that runs after Inventory.Api has responded and before the caller receives the response.</summary>
    public Func<string, Task> OnReserved { get; set; } = _ => Task.CompletedTask;

    /// <summary>Gets the setting that makes Orders.Api use this proxy.</summary>
    public KeyValuePair<string, string?> Setting => new("services__inventory-api__http__0", _app.Urls.Single());

    public static async Task<InventoryProxy> StartAsync(string inventoryUrl)
    {
        var builder = TestHost.CreateWebBuilder();
        var app = builder.Build();
        app.Urls.Add(ShopServices.NewUrl());
        var inventory = new InventoryProxy(app, inventoryUrl);
        await app.StartAsync();
        return inventory;
    }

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
        await OnReserved((string)context.Request.RouteValues["orderId"]!);
        context.Response.StatusCode = (int)response.StatusCode;
        context.Response.ContentType = response.Content.Headers.ContentType?.ToString();
        await response.Content.CopyToAsync(context.Response.Body, context.RequestAborted);
    }
}
