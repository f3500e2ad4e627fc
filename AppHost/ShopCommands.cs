using System.Globalization;
using System.Net.Http.Json;
using System.Text.Json;
using Aspire.Hosting.Dotnet;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AppHost;

/// <summary>Adds products to the shop.</summary>
internal static class ShopCommands
{
    private static readonly (string Sku, string Name, decimal Price, int Stock)[] s_catalogue =
    [
        ("chair", "Chair", 49.90m, 100), ("table", "Table", 199.00m, 20), ("lamp", "Lamp", 24.50m, 200), ("sofa", "Sofa", 899.00m, 3),
    ];

    // The AppHost records no traces. If it sent its trace context, Inventory.Api would not record these requests either.
    private static readonly HttpClient s_http = new(new SocketsHttpHandler { ActivityHeadersPropagator = null });

    /// <summary>Adds the <c>seed</c> command, which stores four products with their stock.</summary>
    public static IResourceBuilder<DotnetProjectResource> WithSeedCommand(
        this IResourceBuilder<DotnetProjectResource> inventory, ShopKeys keys)
        => inventory.WithCommand("seed", "Seed products", async context =>
        {
            await SeedAsync(inventory, keys, context.CancellationToken);
            return CommandResults.Success(
                $"In stock: {string.Join(", ", s_catalogue.Select(p => string.Create(CultureInfo.InvariantCulture, $"{p.Stock} of {p.Sku}")))}.");
        }, new CommandOptions
        {
            Description = "Sets the name, price and stock of chair, table, lamp and sofa.",
            IconName = "BoxMultiple",
            UpdateState = context => context.ResourceSnapshot.HealthStatus == HealthStatus.Healthy
                ? ResourceCommandState.Enabled : ResourceCommandState.Disabled,
        });

    /// <summary>
    /// Stores the products when the service has started and there are none yet, so that new users can immediately place orders.
    /// </summary>
    public static void SeedEmptyShop(this IResourceBuilder<DotnetProjectResource> inventory, ShopKeys keys)
        => inventory.OnResourceReady(async (resource, ready, cancellationToken) =>
        {
            try
            {
                var products = await s_http.GetFromJsonAsync<JsonElement>($"{inventory.GetEndpoint("http").Url}/products", cancellationToken);
                if (products.GetProperty("products").GetArrayLength() == 0)
                {
                    await SeedAsync(inventory, keys, cancellationToken);
                }
            }
            catch (HttpRequestException e)
            {
                ready.Services.GetRequiredService<ResourceLoggerService>().GetLogger(resource).LogWarning(
                    "Could not store the initial products: {Reason} Choose \"Seed products\" to try again.", e.Message);
            }
        });

    private static async Task SeedAsync(
        IResourceBuilder<DotnetProjectResource> inventory, ShopKeys keys, CancellationToken cancellationToken)
    {
        foreach (var (sku, name, price, stock) in s_catalogue)
        {
            await PutAsync(sku, new { name, price });
            await PutAsync($"{sku}/counts/{Guid.NewGuid():N}", new { quantity = stock });
        }

        async Task PutAsync(string path, object body)
        {
            using var request = new HttpRequestMessage(HttpMethod.Put, $"{inventory.GetEndpoint("http").Url}/products/{path}")
            {
                Content = JsonContent.Create(body),
            };
            request.Headers.Authorization = new("Bearer", await keys.Operator.Resource.GetValueAsync(cancellationToken));
            using var response = await s_http.SendAsync(request, cancellationToken);
            response.EnsureSuccessStatusCode();
        }
    }
}
