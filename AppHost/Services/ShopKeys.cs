using System.Security.Cryptography;
using System.Text;
using AspireRedis.Contracts;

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

    /// <summary>Gives Orders.Api and Notifications.Worker each their own secret, which is the same in both regions.</summary>
    public static void AddPseudonymSecrets(this IDistributedApplicationBuilder builder)
    {
        foreach (var service in new[] { ShopService.Orders, ShopService.Notifications })
        {
            var description = $"The secret with which {service.Project} hashes addresses.";
            // Kept data contains these hashes, so the next start needs the same secret.
            var secret = AddKey(builder, $"{service.User}-pseudonym-secret", description, persist: true);
            foreach (var shop in Shop.AllOf(builder))
            {
                shop.Services[service].WithEnvironment("Pseudonyms__Secret", secret);
            }
        }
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
        string description,
        bool persist = false)
    {
        var generated = new GenerateParameterDefault { MinLength = Length, Special = false };
        return builder.AddParameter(name, generated, secret: true, persist).WithDescription(description);
    }
}
