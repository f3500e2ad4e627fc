using System.Net;
using System.Text;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests sections of <c>RateLimits</c> that contain a sliding window, or a list of limits.</summary>
[Trait("Speed", "Fast")]
public sealed class ListedLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Requests = 20;
    private const string Patient = """ "DecisionTimeout": "00:00:05", "WhenUnavailable": "Refuse" """;
    private const string FiveAnHour = $$"""{ "PermitLimit": 5, "Window": "01:00:00", {{Patient}} }""";
    private const string EightADay = $$"""{ "PermitLimit": 8, "Window": "1.00:00:00", {{Patient}} }""";
    private const string BurstOfThree = $$"""{ "TokenLimit": 3, "TokensPerPeriod": 1, "ReplenishmentPeriod": "01:00:00", {{Patient}} }""";
    private const string BurstOfNine = $$"""{ "TokenLimit": 9, "TokensPerPeriod": 2, "ReplenishmentPeriod": "01:00:00", {{Patient}} }""";

    private readonly string _service = $"{Guid.NewGuid():N}";

    [Theory]
    [InlineData(FiveAnHour, 5, "sliding-window")]
    [InlineData(BurstOfThree, 3, "token-bucket")]
    [InlineData($"[{BurstOfThree}]", 3, "token-bucket")]
    [InlineData($"[{EightADay}, {FiveAnHour}]", 5, "3600s:sliding-window 86400s:sliding-window")]
    [InlineData($"[{FiveAnHour}, {BurstOfThree}]", 3, "3600s:sliding-window 3600s:token-bucket")]
    [InlineData($"[{BurstOfNine}, {BurstOfThree}]", 3, "3600s-2:token-bucket 3600s:token-bucket")]
    public async Task Burst_gets_as_far_as_the_strictest_limit_and_each_limit_has_its_key(string section, int allowed, string keys)
    {
        await using var app = await StartAsync(section);

        Assert.Equal(allowed, await CountAllowedAsync(app));

        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var stored = await client.KeysOfLimitsAsync($"invitations:{_service}");
        Assert.Equal(keys.Split(' ').Select(KeyOf), stored.Order(StringComparer.Ordinal));
    }

    [Theory]
    [InlineData($"[{FiveAnHour}, {EightADay}]")]
    [InlineData($"[{EightADay}, {FiveAnHour}]")]
    public async Task Refusals_by_the_shorter_period_do_not_use_up_the_longer_one(string section)
    {
        await using var app = await StartAsync(section);
        Assert.Equal(5, await CountAllowedAsync(app));
        Assert.InRange(await RetryAfterAsync(app), TimeSpan.FromMinutes(50), TimeSpan.FromMinutes(61));

        // The hour passes, and a new instance remembers no refusal.
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        Assert.True(await client.Database.KeyDeleteAsync(KeyOf("3600s:sliding-window")));
        await using var later = await StartAsync(section);

        Assert.Equal(3, await CountAllowedAsync(later, requests: 4));
        Assert.InRange(await RetryAfterAsync(later), TimeSpan.FromHours(23), TimeSpan.FromHours(25));
    }

    [Fact]
    public async Task Changed_item_applies_after_a_reload_and_used_permits_still_count()
    {
        await using var app = await StartAsync($"[{FiveAnHour}, {EightADay}]");
        Assert.Equal(5, await CountAllowedAsync(app));

        app.Configuration["RateLimits:invitations:0:PermitLimit"] = "7";
        ((IConfigurationRoot)app.Configuration).Reload();

        Assert.Equal(2, await CountAllowedAsync(app));
    }

    [Fact]
    public async Task Only_the_last_policy_of_an_endpoint_applies()
    {
        await using var app = await StartAsync($"[{FiveAnHour}, {EightADay}]");

        Assert.Equal(3, await CountAllowedAsync(app, "reminders"));
        Assert.Equal(5, await CountAllowedAsync(app));
    }

    [Theory]
    [InlineData("1:Window", "1m", "'RateLimits:invitations:1:Window'")]
    [InlineData("1:PermitLimit", "0", "'RateLimits:invitations:1'")]
    [InlineData("1:TokenLimit", "5", "'RateLimits:invitations:1:TokenLimit'")]
    [InlineData("1:Period", "00:01:00", "'RateLimits:invitations:1:Period'")]
    [InlineData("2:PermitLimit", "5", "'RateLimits:invitations:2'")]
    [InlineData("2", "5", "'RateLimits:invitations:2'")]
    [InlineData("PermitLimit", "5", "'RateLimits:invitations:PermitLimit'")]
    public async Task Wrong_setting_in_a_list_stops_the_start_and_is_named(string key, string text, string named)
    {
        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync($"[{FiveAnHour}, {EightADay}]", (key, text)));

        Assert.Contains(named, error.Message, StringComparison.Ordinal);
    }

    private static async Task<TimeSpan> RetryAfterAsync(WebApplication app)
    {
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        using var response = await http.GetAsync("invitations");
        Assert.Equal(HttpStatusCode.TooManyRequests, response.StatusCode);
        return response.Headers.RetryAfter!.Delta!.Value;
    }

    private static async Task<int> CountAllowedAsync(WebApplication app, string path = "invitations", int requests = Requests)
    {
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        var allowed = 0;
        for (var i = 0; i < requests; i++)
        {
            using var response = await http.GetAsync(path);
            allowed += response.IsSuccessStatusCode ? 1 : 0;
        }

        return allowed;
    }

    private string KeyOf(string end) => $"ratelimit:invitations:{_service}:{{127.0.0.1}}:{end}";

    private async Task<WebApplication> StartAsync(string section, params (string Key, string Text)[] overrides)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        builder.Environment.ApplicationName = _service;
        var json = $$"""{ "RateLimits": { "general": {{BurstOfThree}}, "invitations": {{section}} } }""";

        // A stream cannot be reloaded, so its settings are copied.
        using var file = new MemoryStream(Encoding.UTF8.GetBytes(json));
        builder.Configuration.AddInMemoryCollection(new ConfigurationBuilder().AddJsonStream(file).Build().AsEnumerable());
        foreach (var (key, text) in overrides)
        {
            builder.Configuration[$"RateLimits:invitations:{key}"] = text;
        }

        builder.AddRedisCoordination();
        builder.AddRedisRateLimits();
        var app = builder.Build();
        try
        {
            app.UseRateLimiter();
            var group = app.MapGroup("").RequireRateLimiting("general");
            group.MapGet("reminders", () => "sent");
            group.MapGet("invitations", () => "sent").RequireRateLimiting("invitations");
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
