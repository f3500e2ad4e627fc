using System.Security.Claims;

namespace AspireRedis.WebDefaults;

/// <summary>Defines values for the claim <c>scope</c>, which Entra ID and Okta name <c>scp</c>. API keys have them too.</summary>
internal static class Permissions
{
    public const string Operator = "shop.operator";
    public const string Viewer = "shop.viewer";
    public const string Metrics = "shop.metrics";
    public const string Service = "shop.service";

    public static readonly string[] All = [Operator, Viewer, Metrics, Service];

    public static bool Has(this ClaimsPrincipal user, string permission)
        => user.FindAll(claim => claim.Type is "scope" or "scp").Any(claim => claim.Value.Split(' ').Contains(permission));
}
