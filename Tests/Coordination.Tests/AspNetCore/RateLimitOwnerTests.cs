using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests which services share a rate limit. They all sign in as a Redis user that may use only this policy.</summary>
[Trait("Speed", "Fast")]
public sealed class RateLimitOwnerTests
{
    private const int Limit = 3;

    [Fact]
    public async Task Configured_limit_is_shared_only_by_the_instances_of_one_service()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var billing = await StartAsync(servers, "Billing");
        await using var api = await StartAsync(servers, "Api {1}");
        await using var secondApi = await StartAsync(servers, "Api {1}");

        Assert.Equal(Limit, await CountAllowedAsync(billing, "/configured"));
        Assert.Equal(Limit, await CountAllowedAsync(api, "/configured"));
        Assert.Equal(0, await CountAllowedAsync(secondApi, "/configured"));
    }

    [Fact]
    public async Task Limit_from_code_is_shared_by_all_services()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var billing = await StartAsync(servers, "Billing");
        await using var api = await StartAsync(servers, "Api");

        Assert.Equal(Limit, await CountAllowedAsync(billing, "/code"));
        Assert.Equal(0, await CountAllowedAsync(api, "/code"));
    }

    private static async Task<WebApplication> StartAsync(OwnServers servers, string service)
    {
        var login = await servers.Redis.AddUserAsync(new RedisAccessRules("limited").RateLimits("default"));
        var builder = TestHost.CreateWebBuilder($"{servers.ConnectionString},{login}");
        builder.Environment.ApplicationName = service;
        builder.Configuration["RateLimits:default:TokenLimit"] = $"{Limit}";
        builder.Configuration["RateLimits:default:TokensPerPeriod"] = "1";
        builder.Configuration["RateLimits:default:ReplenishmentPeriod"] = "01:00:00";
        builder.Configuration["RateLimits:default:DecisionTimeout"] = "00:00:05";

        // Otherwise, a local limit would hide a missing permission.
        builder.Configuration["RateLimits:default:WhenUnavailable"] = "Refuse";
        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();

        var app = builder.Build();
        var inCode = new FixedWindowLimit { Policy = "default", PermitLimit = Limit, Window = TimeSpan.FromHours(1) }.Patient();
        var limiters = app.Services.GetRequiredService<IRateLimiters>();
        app.UseRateLimiter();
        app.MapGet("/configured", () => true).RequireRateLimiting("default");
        app.MapGet("/code", async () =>
        {
            await using var limiter = limiters.Create(inCode, "ann");
            using var lease = await limiter.AcquireAsync();
            return lease.IsAcquired;
        });
        await app.StartAsync();
        return app;
    }

    private static async Task<int> CountAllowedAsync(WebApplication app, string path)
    {
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        var allowed = 0;
        for (var i = 0; i < 2 * Limit; i++)
        {
            using var response = await http.GetAsync(path);
            allowed += await response.Content.ReadAsStringAsync() == "true" ? 1 : 0;
        }

        return allowed;
    }
}
