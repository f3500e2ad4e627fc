using System.Net;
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
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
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

    private async Task<WebApplication> StartAsync(Action<RateLimiterOptions, IRateLimiters> configure)
    {
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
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
