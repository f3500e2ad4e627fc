using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Authorization.Infrastructure;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Names an endpoint's policy in a header, because the middleware does not say why it refuses a signed-in user.</summary>
internal sealed class PolicyHeader(string policy) : IAuthorizationRequirementData
{
    public const string Name = "Required-Policy";

    /// <summary>Returns a requirement that always succeeds.</summary>
    public IEnumerable<IAuthorizationRequirement> GetRequirements() => [new AssertionRequirement(AddHeader)];

    private bool AddHeader(AuthorizationHandlerContext authorization)
    {
        if (authorization is { Resource: HttpContext context, User.Identity.IsAuthenticated: true })
        {
            context.Response.Headers[Name] = Uri.EscapeDataString(policy);
        }

        return true;
    }
}
