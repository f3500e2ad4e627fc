using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests.Operations;

public sealed class RequestRegionTests : OwnRegionsTests
{
    private readonly TestSignal _started = new("Started");
    private readonly TaskCompletionSource _mayCommit = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Fact]
    public async Task Request_that_a_switch_interrupts_is_repeated_without_waiting_for_its_claim()
    {
        await Regions.ActivateAsync();
        await using var former = await StartAsync(A, _mayCommit.Task);
        await using var next = await StartAsync(B, Task.CompletedTask);
        var interrupted = PostAsync(former);
        await _started.WaitAsync(1);
        var key = (string?)await DatabaseOf(former).ScriptEvaluateAsync("return redis.call('KEYS', 'idempotency:*:claim')[1]");
        var claim = await DatabaseOf(former).StringGetAsync(key);

        await Regions.CreateOperator(A).SwitchAsync(B);
        // Without an expiry, the claim can end only because its region is no longer active.
        await UntilAsync(async () => Assert.True(await DatabaseOf(next).StringSetAsync(key, claim)), "the new primary has the claim");

        await UntilAsync(async () => Assert.Equal((HttpStatusCode.OK, B), await PostAsync(next)), "the repetition commits");
        _mayCommit.SetResult();
        Assert.Equal(HttpStatusCode.InternalServerError, (await interrupted).Status);
        Assert.Equal(new Sale(B), await next.Services.GetRequiredService<IRedisStore>().GetAsync<Sale>("sofa"));
        Assert.Equal((HttpStatusCode.OK, B), await PostAsync(next));
        Assert.Equal(2, _started.Count);
    }

    [Fact]
    public async Task Duplicate_in_the_active_region_waits_for_the_claim()
    {
        await Regions.ActivateAsync();
        await using var app = await StartAsync(A, _mayCommit.Task);
        var first = PostAsync(app);
        await _started.WaitAsync(1);

        var duplicate = await PostAsync(app);
        _mayCommit.SetResult();

        Assert.Equal(HttpStatusCode.Conflict, duplicate.Status);
        Assert.Equal((HttpStatusCode.OK, A), await first);
        Assert.Equal(1, _started.Count);
    }

    private static IDatabase DatabaseOf(WebApplication app) => app.Services.GetRequiredService<RedisDeployment>().Connection.GetDatabase();

    private static async Task<(HttpStatusCode Status, string Body)> PostAsync(WebApplication app)
    {
        using var http = new HttpClient();
        http.DefaultRequestHeaders.Add("Idempotency-Key", IdempotencyKey.Of("sofa"));
        using var response = await http.PostAsync(new Uri(app.Urls.Single()), content: null);
        return (response.StatusCode, await response.Content.ReadAsStringAsync());
    }

    private async Task<WebApplication> StartAsync(string region, Task mayCommit)
    {
        var builder = TestHost.CreateWebBuilder(Regions[region].ConnectionString);
        builder.Configuration.AddJsonFile(Regions.ConfigurationFor(region));
        builder.AddRedisRegion();
        builder.AddRedisCoordination().NamedAfterHost();
        var app = builder.Build();
        app.MapPost("/", SellAsync).RequireIdempotencyKey();
        await app.StartAsync();
        return app;

        async Task<IResult> SellAsync(IIdempotentRequest request)
        {
            _started.Raise();
            await mayCommit.WaitAsync(TwoRegions.Bound);
            return await request.CommitAsync(tx =>
            {
                tx.Set("sofa", new Sale(region));
                return Task.FromResult(Results.Text(region));
            });
        }
    }

    [RedisName("sale")]
    private sealed record Sale(string Region);
}
