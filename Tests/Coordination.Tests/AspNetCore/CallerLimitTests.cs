using System.Net;
using System.Security.Claims;
using System.Text.Encodings.Web;
using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.Authorization;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>
/// Tests whose limit a request uses. The site has the default scheme, and its API has another. All callers have one address.
/// </summary>
[Trait("Speed", "Fast")]
public sealed class CallerLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Limit = 5;
    private const string Site = "Site";
    private const string Api = "Api";

    private static readonly AuthorizationPolicy s_api = new AuthorizationPolicyBuilder(Api).RequireAuthenticatedUser().Build();

    private readonly string _service = $"{Guid.NewGuid():N}";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Each_caller_has_their_own_limit_with_whichever_scheme_the_endpoint_uses(bool limitsFirst)
    {
        await using var app = await StartAsync(limitsFirst);
        (string Path, string Scheme)[] endpoints =
            [("site", Site), ("named", Api), ("inline", Api), ("attribute", Api), ("fallback", Api), ("filter", Api), ("both", Site), ("both", Api)];

        foreach (var (path, scheme) in endpoints)
        {
            foreach (var customer in new[] { "ann", "bob", "cy" })
            {
                Assert.Equal((path, Limit), (path, await CountAllowedAsync(app, path, scheme, $"{customer}-{path}-{scheme}")));
            }
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Callers_whom_no_scheme_signs_in_share_the_limit_of_their_address(bool limitsFirst)
    {
        await using var app = await StartAsync(limitsFirst);

        Assert.Equal(Limit, await CountAllowedAsync(app, "open", Api, "forged-1"));
        Assert.Equal(0, await CountAllowedAsync(app, "open", Api, "forged-2"));
        Assert.Equal(0, await CountAllowedAsync(app, "open", "None", "ann"));
        Assert.Equal(Limit, await CountAllowedAsync(app, "open", Api, "ann"));
    }

    [Fact]
    public async Task Caller_keeps_their_count_when_the_limiter_moves_in_the_pipeline()
    {
        await using var before = await StartAsync(limitsFirst: true);
        await using var after = await StartAsync(limitsFirst: false);

        Assert.Equal(Limit, await CountAllowedAsync(before, "named", Api, "ann"));
        Assert.Equal(0, await CountAllowedAsync(after, "named", Api, "ann"));
    }

    [Theory]
    [InlineData("named")]
    [InlineData("unlimited")]
    public async Task Global_limiter_of_the_application_still_counts_each_request_once(string path)
    {
        var window = new FixedWindowRateLimiterOptions { PermitLimit = 3, Window = TimeSpan.FromHours(1) };
        await using var global = PartitionedRateLimiter.Create<HttpContext, int>(
            _ => RateLimitPartition.GetFixedWindowLimiter(0, _ => window));
        await using var app = await StartAsync(limitsFirst: true, global);

        Assert.Equal(3, await CountAllowedAsync(app, path, Api, "ann"));
    }

    private static async Task<int> CountAllowedAsync(WebApplication app, string path, string scheme, string customer)
    {
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        http.DefaultRequestHeaders.Add($"X-{scheme}", customer);
        var allowed = 0;
        for (var i = 0; i <= Limit; i++)
        {
            using var response = await http.GetAsync(path);
            Assert.Contains(response.StatusCode, new[] { HttpStatusCode.OK, HttpStatusCode.TooManyRequests });
            allowed += response.IsSuccessStatusCode ? 1 : 0;
        }

        return allowed;
    }

    private async Task<WebApplication> StartAsync(bool limitsFirst, PartitionedRateLimiter<HttpContext>? global = null)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.Environment.ApplicationName = _service;
        builder.Configuration["RateLimits:orders:PermitLimit"] = $"{Limit}";
        builder.Configuration["RateLimits:orders:Window"] = "01:00:00";
        builder.Configuration["RateLimits:orders:DecisionTimeout"] = "00:00:05";
        builder.Services.AddAuthenticationCore(options =>
        {
            options.DefaultScheme = Site;
            options.AddScheme<HeaderScheme>(Site, null);
            options.AddScheme<HeaderScheme>(Api, null);
        });
        builder.Services.AddWebEncoders().AddAuthorizationBuilder().AddPolicy("api", s_api).SetFallbackPolicy(s_api);
        builder.Services.Configure<RateLimiterOptions>(options => options.GlobalLimiter = global);
        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();

        var app = builder.Build();
        app.UseAuthentication();
        _ = limitsFirst ? app.UseRateLimiter().UseAuthorization() : app.UseAuthorization().UseRateLimiter();
        app.MapGet("unlimited", () => "done");
        var limited = app.MapGroup("").RequireRateLimiting("orders");
        limited.MapGet("site", () => "done").RequireAuthorization();
        limited.MapGet("named", () => "done").RequireAuthorization("api");
        limited.MapGet("inline", () => "done").RequireAuthorization(s_api);
        limited.MapGet("attribute", [Authorize(AuthenticationSchemes = Api)] () => "done");
        limited.MapGet("both", [Authorize(AuthenticationSchemes = $"{Site},{Api}")] () => "done");
        limited.MapGet("fallback", () => "done");
        limited.MapGet("open", () => "done").RequireAuthorization("api").AllowAnonymous();

        // MVC adds its filters to an endpoint in this way. The other policy keeps the fallback from naming the scheme.
        limited.MapGet("filter", () => "done").WithMetadata(new AuthorizeFilter(s_api))
            .RequireAuthorization(policy => policy.RequireAssertion(_ => true));
        await app.StartAsync();
        return app;
    }

    private sealed class HeaderScheme(IOptionsMonitor<AuthenticationSchemeOptions> options, ILoggerFactory logs, UrlEncoder encoder)
        : AuthenticationHandler<AuthenticationSchemeOptions>(options, logs, encoder)
    {
        protected override async Task<AuthenticateResult> HandleAuthenticateAsync()
        {
            await Task.Yield();
            if ((string?)Request.Headers[$"X-{Scheme.Name}"] is not { } name)
            {
                return AuthenticateResult.NoResult();
            }

            var user = new ClaimsPrincipal(new ClaimsIdentity([new("sub", name)], Scheme.Name));
            return name.StartsWith("forged", StringComparison.Ordinal)
                ? AuthenticateResult.Fail("The token is invalid.")
                : AuthenticateResult.Success(new(user, Scheme.Name));
        }
    }
}
