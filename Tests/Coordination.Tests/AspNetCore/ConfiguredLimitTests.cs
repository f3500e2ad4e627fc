using System.Net;
using System.Threading.RateLimiting;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests how a limit gets from the configuration, or from a customer's plan, to an endpoint.</summary>
[Trait("Speed", "Fast")]
public sealed class ConfiguredLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Policy = "new-orders";
    private const int Requests = 12;

    private readonly string _service = $"{Guid.NewGuid():N}";
    private readonly LogLines _log = new();

    [Theory]
    [InlineData("RateLimits:new-orders:TokenLimit", "5", 5)]
    [InlineData("RATELIMITS:NEW-ORDERS:TOKENLIMIT", "5", 5)]
    [InlineData("RATELIMITS:NEW_ORDERS:TOKENLIMIT", "5", 5)]
    [InlineData("RateLimits:new-orders:TokenLimit", "", 3)]
    [InlineData("RateLimits:Enabled", "", 3)]
    [InlineData("RateLimits:Enabled", "False", Requests)]
    public async Task Variable_overrides_the_limit_in_the_file(string key, string text, int allowed)
    {
        await using var app = await StartAsync([.. LimitOf(Policy, 3)], [new(key, text)]);

        Assert.Equal(allowed, await CountAllowedAsync(app, Policy));
    }

    [Theory]
    [InlineData("RateLimits:new-orders:ReplenishmentPeriod", "60", "[d.]hh:mm:ss")]
    [InlineData("RateLimits:new-orders:ReplenishmentPeriod", "24:00:00", "[d.]hh:mm:ss")]
    [InlineData("RateLimits:new_orders:DecisionTimeout", "250", "[d.]hh:mm:ss")]
    [InlineData("RATELIMITS:NEW_ORDERS:TOKEN_LIMIT", "5", "TokenLimit")]
    [InlineData("RateLimits:Enabled", "0", "true or false")]
    [InlineData("RateLimits:Enabled", "no", "true or false")]
    public async Task Setting_in_a_wrong_form_stops_the_start(string key, string text, string form)
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync([.. LimitOf(Policy, 3)], [new(key, text)]));

        Assert.Contains(key, error.Message, StringComparison.OrdinalIgnoreCase);
        Assert.Contains(form, error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("New-Orders")]
    [InlineData("NEW_ORDERS")]
    public async Task Redis_key_has_the_spelling_of_the_endpoint(string section)
    {
        await using var app = await StartAsync([.. LimitOf(section, 3)], []);

        Assert.Equal(3, await CountAllowedAsync(app, Policy));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        Assert.Single(await client.KeysOfLimitsAsync($"{Policy}:{_service}"));
    }

    [Fact]
    public async Task Section_with_underscores_belongs_only_to_an_endpoint_that_has_its_name()
    {
        await using var app = await StartAsync([.. LimitOf(Policy, 3), .. LimitOf("new_orders", 5)], [], "new_orders");

        Assert.Equal(3, await CountAllowedAsync(app, Policy));
        Assert.Equal(5, await CountAllowedAsync(app, "new_orders"));
    }

    [Fact]
    public async Task Raised_limit_applies_after_a_reload_and_used_permits_still_count()
    {
        await using var app = await StartAsync([.. LimitOf(Policy, 3)], []);
        Assert.Equal(3, await CountAllowedAsync(app, Policy));

        Reload(app, "new-orders:TokenLimit", "10");
        Assert.Equal(7, await CountAllowedAsync(app, Policy));

        Reload(app, "Enabled", "false");
        Assert.Equal(Requests, await CountAllowedAsync(app, Policy));
    }

    [Theory]
    [InlineData("TokenLimit", "0")]
    [InlineData("ReplenishmentPeriod", "60")]
    [InlineData("Tokens", "10")]
    public async Task Invalid_reload_is_logged_and_the_old_limit_stays(string setting, string text)
    {
        await using var app = await StartAsync([.. LimitOf(Policy, 3), .. LimitOf("other", 3)], [], "other");

        Reload(app, $"{Policy}:{setting}", text);
        Reload(app, "other:TokenLimit", "5");

        Assert.Equal(3, await CountAllowedAsync(app, Policy));
        Assert.Equal(5, await CountAllowedAsync(app, "other"));
        Assert.Contains(_log.Lines, line => line.Level == LogLevel.Error && line.Text.Contains(setting, StringComparison.Ordinal));
    }

    [Fact]
    public async Task New_plan_applies_at_once_when_the_limit_is_in_the_key_of_the_partition()
    {
        var plan = new FixedWindowLimit { Policy = "plan", PermitLimit = 3, Window = TimeSpan.FromHours(1) }.Patient();
        await using var app = await StartWithCodeAsync(
            limiters => RateLimitPartition.Get((Customer: _service, Limit: plan), key => limiters.Create(key.Limit, key.Customer)));
        Assert.Equal(3, await CountAllowedAsync(app, Policy));

        plan = plan with { PermitLimit = 10 };

        Assert.Equal(7, await CountAllowedAsync(app, Policy));
    }

    [Theory]
    [InlineData(false, 3500, 3600)]
    [InlineData(true, 1, 1)]
    public async Task Policy_from_code_answers_429_with_Retry_After(bool limitsConcurrency, int minSeconds, int maxSeconds)
    {
        RedisRateLimit limit = limitsConcurrency
            ? new ConcurrencyLimit { Policy = "code", PermitLimit = 1 }.Patient()
            : new FixedWindowLimit { Policy = "code", PermitLimit = 1, Window = TimeSpan.FromHours(1) }.Patient();
        await using var app = await StartWithCodeAsync(limiters => RateLimitPartition.Get(_service, key => limiters.Create(limit, key)));
        await using var other = app.Services.GetRequiredService<IRateLimiters>().Create(limit, _service);
        using var held = await other.AcquireAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };

        using var response = await http.GetAsync(Policy);

        Assert.Equal(HttpStatusCode.TooManyRequests, response.StatusCode);
        Assert.InRange(response.Headers.RetryAfter!.Delta!.Value.TotalSeconds, minSeconds, maxSeconds);
    }

    private static Dictionary<string, string?> LimitOf(string section, int tokens) => new()
    {
        [$"RateLimits:{section}:TokenLimit"] = $"{tokens}",
        [$"RateLimits:{section}:TokensPerPeriod"] = "1",
        [$"RateLimits:{section}:ReplenishmentPeriod"] = "01:00:00",
        [$"RateLimits:{section}:DecisionTimeout"] = "00:00:05",
    };

    private static void Reload(WebApplication app, string key, string text)
    {
        app.Configuration[$"RateLimits:{key}"] = text;
        ((IConfigurationRoot)app.Configuration).Reload();
    }

    private static async Task<int> CountAllowedAsync(WebApplication app, string policy)
    {
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        var allowed = 0;
        for (var i = 0; i < Requests; i++)
        {
            using var response = await http.GetAsync(policy);
            allowed += response.IsSuccessStatusCode ? 1 : 0;
        }

        return allowed;
    }

    private Task<WebApplication> StartWithCodeAsync<TKey>(Func<IRateLimiters, RateLimitPartition<TKey>> partition)
    {
        var builder = TestHost.CreateWebBuilder();
        builder.Services.AddOptions<RateLimiterOptions>()
            .Configure<IRateLimiters>((options, limiters) => options.AddPolicy(Policy, (HttpContext _) => partition(limiters)));
        return StartAsync(builder, [Policy]);
    }

    private Task<WebApplication> StartAsync(
        KeyValuePair<string, string?>[] file, KeyValuePair<string, string?>[] variables, params string[] otherPolicies)
    {
        var builder = TestHost.CreateWebBuilder();
        builder.Configuration.AddInMemoryCollection(file).AddInMemoryCollection(variables);
        return StartAsync(builder, [Policy, .. otherPolicies]);
    }

    /// <summary>Starts a service that has an endpoint with the name of each policy.</summary>
    private async Task<WebApplication> StartAsync(WebApplicationBuilder builder, string[] policies)
    {
        builder.Logging.ClearProviders().AddProvider(_log);
        builder.Environment.ApplicationName = _service;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();
        var app = builder.Build();
        try
        {
            app.UseRateLimiter();
            foreach (var policy in policies)
            {
                app.MapGet(policy, () => "placed").RequireRateLimiting(policy);
            }

            await app.StartAsync();
            return app;
        }
        catch
        {
            await app.DisposeAsync();
            throw;
        }
    }
}
