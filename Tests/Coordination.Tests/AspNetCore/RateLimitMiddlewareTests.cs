using System.Net;
using System.Security.Claims;
using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore;

public sealed class RateLimitMiddlewareTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    public static TheoryData<RedisRateLimit, bool> Limits
    {
        get
        {
            var data = new TheoryData<RedisRateLimit, bool>();
            foreach (var limit in new RedisRateLimit[]
            {
                new TokenBucketLimit { Policy = "bucket", TokenLimit = 1000, TokensPerPeriod = 1 },
                new FixedWindowLimit { Policy = "fixed", PermitLimit = 1000, Window = s_hour },
                new SlidingWindowLimit { Policy = "sliding", PermitLimit = 1000, Window = s_hour },
                new ConcurrencyLimit { Policy = "concurrency", PermitLimit = 1000 },
            })
            {
                data.Add(limit.Patient(), true);
                data.Add(limit.Patient(), false);
            }
            return data;
        }
    }

    [Theory]
    [MemberData(nameof(Limits), DisableDiscoveryEnumeration = true)]
    public async Task Request_is_counted_once_when_local_and_Redis_rate_limiters_are_combined(
        RedisRateLimit limit, bool isChained)
    {
        await using var app = await StartAsync((options, limiters) =>
        {
            var local = PartitionedRateLimiter.Create<HttpContext, string>(_ => RateLimitPartition.GetFixedWindowLimiter("",
                _ => new FixedWindowRateLimiterOptions { PermitLimit = 10, Window = s_hour }));
            options.GlobalLimiter = !isChained ? local : PartitionedRateLimiter.CreateChained(
                local, limiters.CreatePartitioned<HttpContext>(limit, _ => "chained").WithResponseFields());
            options.AddPolicy("hello", _ => isChained
                ? RateLimitPartition.GetNoLimiter("")
                : RateLimitPartition.Get("policy", key => limiters.Create(limit, key)));
        });
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        var permitted = 0;
        for (var i = 0; i < 20; i++)
        {
            using var response = await http.GetAsync("/");
            permitted += response.IsSuccessStatusCode ? 1 : 0;
        }
        Assert.Equal(10, permitted);
    }

    [Fact]
    public async Task Rejected_request_has_each_rate_limit_header_once()
    {
        var limit = new FixedWindowLimit { Policy = "once", PermitLimit = 1, Window = s_hour }.Patient();
        await using var app = await StartAsync((options, limiters) =>
        {
            options.GlobalLimiter = limiters.CreatePartitioned<HttpContext>(limit, _ => "").WithResponseFields();
            options.AddPolicy("hello", _ => RateLimitPartition.GetNoLimiter(""));
        });
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        using var permitted = await http.GetAsync("/");
        Assert.Equal(HttpStatusCode.OK, permitted.StatusCode);
        using var refused = await http.GetAsync("/");
        Assert.False(refused.IsSuccessStatusCode);
        Assert.Single(refused.Headers.GetValues("RateLimit"));
        Assert.Single(refused.Headers.GetValues("RateLimit-Policy"));
    }

    [Theory]
    [InlineData("RateLimits:other:TokenLimit", "RateLimits:hello")]
    [InlineData("RateLimits:hello:TokenLimit", "TokensPerPeriod")]
    public async Task Host_does_not_start_without_the_settings_of_a_required_policy(string setting, string named)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.Configuration[setting] = "1";
        builder.Configuration["RateLimits:other:TokensPerPeriod"] = "1";
        builder.Configuration["RateLimits:other:TokenLimit"] = "1";
        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();
        await using var app = builder.Build();
        app.UseRateLimiter();
        app.MapGet("/", () => "hello").RequireRateLimiting("hello");
        var e = await Assert.ThrowsAsync<InvalidOperationException>(() => app.StartAsync());
        Assert.Contains(named, e.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("sub")]
    [InlineData(ClaimTypes.NameIdentifier)]
    public async Task Two_users_with_one_display_name_have_separate_limits(string claim)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.Configuration["RateLimits:one:TokenLimit"] = "1";
        builder.Configuration["RateLimits:one:TokensPerPeriod"] = "1";
        builder.Configuration["RateLimits:one:ReplenishmentPeriod"] = "01:00:00";
        builder.Configuration["RateLimits:one:DecisionTimeout"] = "00:00:05";
        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();
        await using var app = builder.Build();
        app.Use((context, next) =>
        {
            context.User = new(new ClaimsIdentity([new(claim, $"{claim}{context.Request.Path}"), new(ClaimTypes.Name, "Ann")], "test"));
            return next(context);
        });
        app.UseRateLimiter();
        app.MapGet("/{user}", (string user) => user).RequireRateLimiting("one");
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };

        using var first = await http.GetAsync("/7");
        using var second = await http.GetAsync("/7");
        using var other = await http.GetAsync("/8");

        Assert.Equal(
            [HttpStatusCode.OK, HttpStatusCode.TooManyRequests, HttpStatusCode.OK],
            [first.StatusCode, second.StatusCode, other.StatusCode]);
    }

    private async Task<WebApplication> StartAsync(Action<RateLimiterOptions, IRateLimiters> configure)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.AddRedisCoordination();
        // Without a configuration section, the endpoint uses the policy from the application's code.
        builder.AddRedisRateLimits();
        builder.Services.AddOptions<RateLimiterOptions>().Configure(configure);
        var app = builder.Build();
        app.UseRateLimiter();
        app.MapGet("/", () => "hello").RequireRateLimiting("hello");
        await app.StartAsync();
        return app;
    }
}
