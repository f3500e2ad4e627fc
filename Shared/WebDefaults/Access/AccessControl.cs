using System.Net;
using System.Security.Claims;
using Microsoft.AspNetCore.Authentication.JwtBearer;
using Microsoft.AspNetCore.Authorization;
using Microsoft.Extensions.Options;

namespace AspireRedis.WebDefaults;

/// <summary>Adds authentication with API keys or tokens, and protection against cross-site requests.</summary>
public static class AccessControlExtensions
{
    private const string Customer = "sub";

    /// <summary>Returns the customer ID from the caller's token. Returns null for guests, and for callers with a permission.</summary>
    public static string? CustomerId(this ClaimsPrincipal user)
        => Permissions.All.Any(user.Has) ? null : user.FindFirstValue(Customer);

    /// <summary>Returns whether the caller is an operator, or is signed in as this customer.</summary>
    public static bool IsOperatorOr(this ClaimsPrincipal user, string? customer)
        => user.Has(Permissions.Operator) || (customer is not null && user.CustomerId() == customer);

    /// <summary>Adds each request of an operator to the audit log, even if it only reads.</summary>
    public static RouteHandlerBuilder HasPersonalData(this RouteHandlerBuilder endpoint)
        => endpoint.WithMetadata(new AuditLog.PersonalData());

    /// <summary>Returns a text that names the signed-in customer or, for any other caller, the network address.</summary>
    public static string CallerName(this HttpContext context)
    {
        var customer = context.User.CustomerId();
        var address = context.Connection.RemoteIpAddress ?? IPAddress.None;
        return customer is null ? $"address {AddressShares.NetworkOf(address)}" : $"customer {customer}";
    }

    internal static void AddAccessControl(this IHostApplicationBuilder builder)
    {
        var services = builder.Services;
        services.AddSingleton<IAuthorizationMiddlewareResultHandler, EndpointAuthorization>();
        services.AddSingleton<AuditLog>();
        services.AddOptions<AccessOptions>()
            .BindConfiguration("Authentication")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        // ASP.NET Core reads the token issuer from Authentication:Schemes:Bearer. Without an issuer, it accepts no token.
        services.AddAuthentication().AddJwtBearer(options =>
        {
            options.Events = new JwtBearerEvents { OnMessageReceived = AcceptApiKey };
            // Keeps the claim names that the issuer uses.
            options.MapInboundClaims = false;
            options.TokenValidationParameters.NameClaimType = Customer;
            // Without this, ASP.NET Core would accept tokens for other services if no audience is configured.
            options.TokenValidationParameters.ValidateAudience = true;
            options.TokenValidationParameters.ValidateIssuer = true;
        });
        // Authentication adds data protection, which warns in a read-only container. The shop has no cookies, and never uses it.
        builder.Logging.AddFilter("Microsoft.AspNetCore.DataProtection", LogLevel.Error);
        var operators = RequireAny(Permissions.Operator);
        services.AddAuthorizationBuilder()
            .AddPolicy(Policies.Operators, operators)
            .AddPolicy(Policies.Viewers, RequireAny(Permissions.Operator, Permissions.Viewer))
            .AddPolicy(Policies.Monitors, RequireAny(Permissions.Operator, Permissions.Metrics))
            .AddPolicy(Policies.Services, RequireAny(Permissions.Service))
            .AddPolicy(Policies.Owners, policy => policy.RequireAssertion(IsOperatorOrOwner))
            .SetDefaultPolicy(operators)
            .SetFallbackPolicy(operators);
    }

    internal static void UseAccessControl(this WebApplication app)
    {
        app.Use(RefuseChangesFromOtherSites);
        app.UseAuthentication();
        app.Use(ActForVisitor);
        app.UseAuthorization();
    }

    private static Task AcceptApiKey(MessageReceivedContext context)
    {
        var keys = context.HttpContext.RequestServices.GetRequiredService<IOptionsMonitor<AccessOptions>>();
        if (keys.CurrentValue.PermissionOf(context.Request) is { } permission)
        {
            var identity = new ClaimsIdentity([new Claim("scope", permission)], "Key");
            context.Principal = new ClaimsPrincipal(identity);
            context.Success();
        }
        return Task.CompletedTask;
    }

    private static AuthorizationPolicy RequireAny(params string[] permissions)
    {
        return new AuthorizationPolicyBuilder()
            .RequireAssertion(context => permissions.Any(context.User.Has))
            .Build();
    }

    private static bool IsOperatorOrOwner(AuthorizationHandlerContext context)
        => context.Resource is HttpContext http && context.User.IsOperatorOr(http.Request.Query["userId"]);

    private static Task RefuseChangesFromOtherSites(HttpContext context, RequestDelegate next)
    {
        if (context.Request.IsRead() || IsFromThisSite(context.Request))
        {
            return next(context);
        }
        var problem = TypedResults.Problem(
            "Pages from other sites may not make changes here.",
            statusCode: StatusCodes.Status403Forbidden);
        return problem.ExecuteAsync(context);
    }

    /// <summary>
    /// If one of the shop's other services forwards a request, applies address limits to the visitor instead of the service. Ignores the
    /// header from other callers, because anyone can send it.
    /// </summary>
    private static Task ActForVisitor(HttpContext context, RequestDelegate next)
    {
        if (context.User.Has(Permissions.Service))
        {
            context.Features.Get<AddressShares.Place>()?.Dispose();
            if (IPAddress.TryParse(context.Request.Headers["X-Forwarded-For"], out var visitor))
            {
                context.Connection.RemoteIpAddress = visitor;
            }
        }
        return next(context);
    }

    /// <summary>Returns whether the request only reads data.</summary>
    internal static bool IsRead(this HttpRequest request)
        => HttpMethods.IsGet(request.Method) || HttpMethods.IsHead(request.Method) || HttpMethods.IsOptions(request.Method);

    /// <summary>
    /// Returns whether the request comes from this site, or from a client that is not a browser. Browsers send one of these headers with
    /// every change, but other clients do not.
    /// </summary>
    private static bool IsFromThisSite(HttpRequest request)
    {
        var site = request.Headers["Sec-Fetch-Site"];
        if (site.Count > 0)
        {
            return site == "same-origin" || site == "none";
        }
        var origin = request.Headers.Origin;
        if (origin.Count == 0)
        {
            return true;
        }
        // Compares only the host, because a proxy may have terminated TLS.
        return Uri.TryCreate(origin, UriKind.Absolute, out var from) && from.Authority == request.Host.Value;
    }
}
