using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Client;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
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
        Assert.Equal(("reports/leap-day", false, 0),
            (job.GetProperty("name").GetString(), job.GetProperty("isPaused").GetBoolean(), job.GetProperty("history").GetArrayLength()));
        Assert.Equal((2, 29), (job.GetProperty("nextRun").GetDateTimeOffset().Month, job.GetProperty("nextRun").GetDateTimeOffset().Day));

        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/run"));
        await Eventually.TrueAsync(async () => (await JobAsync()).GetProperty("history").EnumerateArray().Any(run
            => (run.GetProperty("outcome").GetString(), run.GetProperty("error").GetString()) == ("GivenUp", "It fails always.")), "the job runs");
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/cancel"));
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/pause"));
        Assert.True((await JobAsync()).GetProperty("isPaused").GetBoolean());
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/resume"));
        Assert.False((await JobAsync()).GetProperty("isPaused").GetBoolean());
        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("unknown/run"));
        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("reports%2Fleap-day/pause?argument=7"));

        await app.Services.GetRequiredService<IRecurringJobs>().SetAsync("reports/leap-day", "7", "0 1 29 2 *");
        Assert.Equal(HttpStatusCode.NoContent, await PostAsync("reports%2Fleap-day/pause?argument=7"));
        Assert.Equal([(null, false), ("7", true)], (await http.GetFromJsonAsync<Page<RecurringJobStatus>>("/jobs/reports%2Fleap-day"))!.Items
            .Select(item => (item.Argument, item.IsPaused)));
        Assert.Equal(HttpStatusCode.BadRequest, (await http.GetAsync("/jobs/reports%2Fleap-day?cursor=x")).StatusCode);
        Assert.Equal(HttpStatusCode.NotFound, (await http.GetAsync("/jobs/unknown")).StatusCode);
        await app.StopAsync();

        async Task<HttpStatusCode> PostAsync(string action) => (await http.PostAsync($"/jobs/{action}", null)).StatusCode;

        async Task<JsonElement> JobAsync() => Assert.Single((await http.GetFromJsonAsync<JsonElement>("/jobs")).EnumerateArray());
    }

    private sealed class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => throw new InvalidOperationException("It fails always.");
    }
}
