using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.AppHost;

/// <summary>
/// Contains the API keys as secret parameters. Each start generates new keys, unless settings such as
/// <c>Parameters:operator-key</c> specify them.
/// </summary>
internal sealed record ShopKeys(
    IResourceBuilder<ParameterResource> Operator,
    IResourceBuilder<ParameterResource> Metrics,
    IResourceBuilder<ParameterResource> Service);

internal static class ShopKeysExtensions
{
    // Provides at least 256 bits of entropy.
    private const int Length = 44;

    public static ShopKeys AddShopKeys(this IDistributedApplicationBuilder builder)
    {
        return new ShopKeys(
            AddKey(builder, "operator-key", "The API key for operators. Send it as 'Authorization: Bearer KEY'.").ExcludeFromManifest(),
            AddKey(builder, "metrics-key", "The API key for metrics and for the details of /health.").ExcludeFromManifest(),
            AddKey(builder, "service-key", "The API key for requests between Orders.Api and Inventory.Api."));
    }

    /// <summary>Passes the hash of a key, with which a service can check the key but not use it.</summary>
    public static void WithKeyHash(
        this IResourceBuilder<IResourceWithEnvironment> service,
        string variable,
        IResourceBuilder<ParameterResource> key)
    {
        var builder = service.ApplicationBuilder;
        if (builder.ExecutionContext.IsPublishMode)
        {
            // A published application never gets the key itself.
            var name = $"{key.Resource.Name}-hash";
            var exists = builder.TryCreateResourceBuilder<ParameterResource>(name, out var hash);
            service.WithEnvironment(variable, exists ? hash! : builder.AddParameter(name));
            return;
        }
        service.WithEnvironment(async context =>
        {
            var value = await key.Resource.GetValueAsync(context.CancellationToken);
            context.EnvironmentVariables[variable] = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(value!)));
        });
    }

    private static IResourceBuilder<ParameterResource> AddKey(
        IDistributedApplicationBuilder builder,
        string name,
        string description)
    {
        var generated = new GenerateParameterDefault { MinLength = Length, Special = false };
        return builder.AddParameter(name, generated, secret: true).WithDescription(description);
    }
}
