using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.AppHost;

/// <summary>
/// Contains the API keys for operators and services as secret parameters. Each start generates new keys, unless the settings
/// <c>Parameters:operator-key</c> and <c>Parameters:service-key</c> specify them.
/// </summary>
internal sealed record ShopKeys(IResourceBuilder<ParameterResource> Operator, IResourceBuilder<ParameterResource> Service)
{
    public async Task<string> HashOperatorKeyAsync(CancellationToken cancellationToken)
    {
        var key = await Operator.Resource.GetValueAsync(cancellationToken);
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(key!)));
    }
}

internal static class ShopKeysExtensions
{
    // Provides at least 256 bits of entropy.
    private const int Length = 44;

    public static ShopKeys AddShopKeys(this IDistributedApplicationBuilder builder)
    {
        return new ShopKeys(
            AddKey(builder, "operator-key", "The API key for operators. Send it as 'Authorization: Bearer KEY'.").ExcludeFromManifest(),
            AddKey(builder, "service-key", "The API key for requests between Orders.Api and Inventory.Api."));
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
