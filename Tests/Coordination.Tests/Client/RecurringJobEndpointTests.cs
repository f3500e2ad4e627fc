using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Client;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Client;

public sealed class RecurringJobEndpointTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Operator_lists_runs_and_pauses_a_job()
    {
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        builder.AddRedisCoordination().AddRecurringJob<Job>("reports/leap-day", "0 0 29 2 *");
        await using var app = builder.Build();
        app.MapRecurringJobs();
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        var job = await JobAsync();
        Assert.Equal(("reports/leap-day", false, JsonValueKind.Null),
            (job.GetProperty("name").GetString(), job.GetProperty("isPaused").GetBoolean(), job.GetProperty("lastRun").ValueKind));
        Assert.Equal((2, 29), (job.GetProperty("nextRun").GetDateTimeOffset().Month, job.GetProperty("nextRun").GetDateTimeOffset().Day));

        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/run"));
        await Eventually.HoldsAsync(async () => Assert.Equal("It fails always.",
            (await JobAsync()).GetProperty("lastRun").GetProperty("error").GetString()), "the job runs");
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/pause"));
        Assert.True((await JobAsync()).GetProperty("isPaused").GetBoolean());
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/resume"));
        Assert.False((await JobAsync()).GetProperty("isPaused").GetBoolean());
        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("unknown/run"));
        await app.StopAsync();

        async Task<HttpStatusCode> PostAsync(string action) => (await http.PostAsync($"/jobs/{action}", null)).StatusCode;

        async Task<JsonElement> JobAsync() => Assert.Single((await http.GetFromJsonAsync<JsonElement>("/jobs")).EnumerateArray());
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken)
            => throw new InvalidOperationException("It fails always.");
    }
}
