using System.ComponentModel.DataAnnotations;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Claims;
using System.Security.Cryptography;
using System.Text;
using System.Text.Encodings.Web;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authentication.JwtBearer;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Authorization.Policy;
using Microsoft.Extensions.Options;

namespace AspireRedis.ServiceDefaults;

/// <summary>Defines the policy names for <c>RequireAuthorization</c>. Only operators may use an endpoint without a policy.</summary>
public static class Policies
{
    /// <summary>The policy for operators, who run the shop.</summary>
    public const string Operators = "Operators";

    /// <summary>The policy for operators, and for people who may only view the page for operators.</summary>
    public const string Viewers = "Viewers";

    /// <summary>The policy for operators, and for programs that collect metrics.</summary>
    public const string Monitors = "Monitors";

    /// <summary>The policy for the shop's other services.</summary>
    public const string Services = "Services";

    /// <summary>The policy for operators, and for the customer whose ID is in the query parameter <c>userId</c>.</summary>
    public const string Owners = "Owners";
}

/// <summary>Defines values for the claim <c>scope</c>. API keys also have one of these values.</summary>
internal static class Permissions
{
    public const string Operator = "shop.operator";
    public const string Viewer = "shop.viewer";
    public const string Metrics = "shop.metrics";
    public const string Service = "shop.service";

    public static bool Has(this ClaimsPrincipal user, string permission)
        => user.FindAll("scope").Any(claim => claim.Value.Split(' ').Contains(permission));
}

/// <summary>
/// The options in the configuration section <c>Authentication</c>. A service holds only the hashes of the keys that it never sends. It
/// accepts several keys, so that you can replace one without an interruption.
/// </summary>
internal sealed class AccessOptions
{
    private const int MinLength = 32;
    private const string HashesPattern = @"([0-9a-fA-F]{64}\s*)*";
    private const string HashesRule = "{0} must contain SHA-256 hashes with 64 hexadecimal digits, separated by spaces.";

    [RegularExpression(HashesPattern, ErrorMessage = HashesRule)]
    public string OperatorKeyHashes { get; set; } = "";

    [RegularExpression(HashesPattern, ErrorMessage = HashesRule)]
    public string ViewerKeyHashes { get; set; } = "";

    [RegularExpression(HashesPattern, ErrorMessage = HashesRule)]
    public string MetricsKeyHashes { get; set; } = "";

    /// <summary>Gets or sets the API key that the services send to each other.</summary>
    [MinLength(MinLength)]
    public string? ServiceKey { get; set; }

    [MinLength(MinLength)]
    public string? SecondServiceKey { get; set; }

    /// <summary>Returns the permission for the API key in the header <c>Authorization</c>, or null if there is no valid key.</summary>
    public string? PermissionOf(HttpRequest request)
    {
        if (!AuthenticationHeaderValue.TryParse(request.Headers.Authorization, out var header))
        {
            return null;
        }
        var key = header.Parameter;
        if (key is null || key.Length < MinLength || !header.Scheme.Equals("Bearer", StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }
        if (IsOneOf(ServiceKey, SecondServiceKey))
        {
            return Permissions.Service;
        }
        var hash = Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(key)));
        if (IsIn(OperatorKeyHashes))
        {
            return Permissions.Operator;
        }
        if (IsIn(ViewerKeyHashes))
        {
            return Permissions.Viewer;
        }
        return IsIn(MetricsKeyHashes) ? Permissions.Metrics : null;

        bool IsIn(string hashes) => hashes.Contains(hash, StringComparison.OrdinalIgnoreCase);

        // Compares in constant time, so that nobody can guess a key character by character.
        bool IsOneOf(params IEnumerable<string?> keys) => keys.Any(known => known is not null
            && CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(known), Encoding.UTF8.GetBytes(key)));
    }
}

/// <summary>Accepts the API keys in <see cref="AccessOptions"/> as <c>Authorization: Bearer KEY</c>.</summary>
internal sealed class KeyAuthenticationHandler(
    IOptionsMonitor<AuthenticationSchemeOptions> options,
    ILoggerFactory loggers,
    UrlEncoder encoder,
    IOptionsMonitor<AccessOptions> keys)
    : AuthenticationHandler<AuthenticationSchemeOptions>(options, loggers, encoder)
{
    public const string Name = "Key";

    protected override Task<AuthenticateResult> HandleAuthenticateAsync()
    {
        var permission = keys.CurrentValue.PermissionOf(Request);
        if (permission is null)
        {
            return Task.FromResult(AuthenticateResult.NoResult());
        }
        var identity = new ClaimsIdentity([new Claim("scope", permission)], Name);
        var ticket = new AuthenticationTicket(new ClaimsPrincipal(identity), Name);
        return Task.FromResult(AuthenticateResult.Success(ticket));
    }

    protected override Task HandleChallengeAsync(AuthenticationProperties properties)
    {
        Response.Headers.WWWAuthenticate = "Bearer";
        return base.HandleChallengeAsync(properties);
    }
}

/// <summary>Limits authorization to endpoints. Anyone may request static files, and unknown paths return status 404.</summary>
internal sealed class EndpointAuthorization : IAuthorizationMiddlewareResultHandler
{
    private readonly AuthorizationMiddlewareResultHandler _default = new();

    public Task HandleAsync(
        RequestDelegate next,
        HttpContext context,
        AuthorizationPolicy policy,
        PolicyAuthorizationResult authorizeResult)
    {
        if (context.GetEndpoint() is not RouteEndpoint)
        {
            return next(context);
        }
        return _default.HandleAsync(next, context, policy, authorizeResult);
    }
}

/// <summary>Adds authentication with API keys or tokens, and protection against cross-site requests.</summary>
public static class AccessControlExtensions
{
    private const string Customer = "sub";

    /// <summary>Returns the customer ID from the caller's token. Returns null for guests, operators and services.</summary>
    public static string? CustomerId(this ClaimsPrincipal user)
        => user.Has(Permissions.Operator) || user.Has(Permissions.Service) ? null : user.FindFirstValue(Customer);

    /// <summary>Returns an id for the signed-in customer or, for any other caller, for the network address. It reveals neither.</summary>
    public static string CallerId(this HttpContext context)
    {
        var customer = context.User.CustomerId();
        var address = context.Connection.RemoteIpAddress ?? IPAddress.None;
        var caller = customer is null ? $"address {AddressShares.NetworkOf(address)}" : $"customer {customer}";
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(caller));
        return Convert.ToHexStringLower(hash, 0, 12);
    }

    internal static void AddAccessControl(this IHostApplicationBuilder builder)
    {
        var services = builder.Services;
        services.AddSingleton<IAuthorizationMiddlewareResultHandler, EndpointAuthorization>();
        services.AddOptions<AccessOptions>()
            .BindConfiguration("Authentication")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        // ASP.NET Core reads the token issuer from this section.
        var acceptsTokens = builder.Configuration.GetSection("Authentication:Schemes:Bearer").Exists();
        var authentication = services.AddAuthentication(KeyAuthenticationHandler.Name);
        authentication.AddScheme<AuthenticationSchemeOptions, KeyAuthenticationHandler>(
            KeyAuthenticationHandler.Name,
            options => options.ForwardDefaultSelector = acceptsTokens ? SelectScheme : null);
        if (acceptsTokens)
        {
            authentication.AddJwtBearer(options =>
            {
                // Keeps the claim names that the issuer uses.
                options.MapInboundClaims = false;
                options.TokenValidationParameters.NameClaimType = Customer;
                // Without this, ASP.NET Core would accept tokens for other services if no audience is configured.
                options.TokenValidationParameters.ValidateAudience = true;
                options.TokenValidationParameters.ValidateIssuer = true;
            });
        }
        var operators = new AuthorizationPolicyBuilder()
            .RequireAssertion(context => context.User.Has(Permissions.Operator))
            .Build();
        services.AddAuthorizationBuilder()
            .AddPolicy(Policies.Operators, operators)
            .AddPolicy(Policies.Viewers, policy => policy.RequireAssertion(
                context => context.User.Has(Permissions.Operator) || context.User.Has(Permissions.Viewer)))
            .AddPolicy(Policies.Monitors, policy => policy.RequireAssertion(
                context => context.User.Has(Permissions.Operator) || context.User.Has(Permissions.Metrics)))
            .AddPolicy(Policies.Services, policy => policy.RequireAssertion(context => context.User.Has(Permissions.Service)))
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
        var audit = app.Services.GetRequiredService<ILoggerFactory>().CreateLogger("AspireRedis.Audit");
        app.Use(async (context, next) =>
        {
            await next(context);
            if (context.User.Has(Permissions.Operator) && !context.Request.IsRead())
            {
                audit.LogInformation("{Operator} from {Address}: {Method} {Path} was answered with {Status}.",
                    context.User.Identity?.Name ?? "Operator", context.Connection.RemoteIpAddress, context.Request.Method,
                    context.Request.Path.ToUriComponent(), context.Response.StatusCode);
            }
        });
    }

    /// <summary>Returns the scheme for tokens, unless the request has a valid API key.</summary>
    private static string? SelectScheme(HttpContext context)
    {
        var keys = context.RequestServices.GetRequiredService<IOptionsMonitor<AccessOptions>>();
        var hasKey = keys.CurrentValue.PermissionOf(context.Request) is not null;
        return hasKey ? null : JwtBearerDefaults.AuthenticationScheme;
    }

    private static bool IsOperatorOrOwner(AuthorizationHandlerContext context)
    {
        if (context.User.Has(Permissions.Operator))
        {
            return true;
        }
        var customer = context.User.CustomerId();
        return customer is not null && context.Resource is HttpContext http && http.Request.Query["userId"] == customer;
    }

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
