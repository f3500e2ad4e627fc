using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Client;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Client;

/// <summary>Tests a service whose consumer group fails. The service maps the endpoints under a prefix and adds its own filter.</summary>
public sealed class DeadLetterEndpointTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task The_service_lists_its_dead_letters_and_decides_who_may_see_them()
    {
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        builder.AddRedisCoordination().ConfigureEvent<Event>(e => e.Stream = "failing")
            .AddHandler<Event, Failing>("g", group => group.MaxDeliveries = 1);
        await using var app = builder.Build();
        app.MapGroup("/operators").MapDeadLetters().AddEndpointFilter(async (context, next)
            => context.HttpContext.Request.Headers.ContainsKey("X-Operator") ? await next(context) : Results.StatusCode(403));
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        await app.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Event(7));

        Assert.Equal(HttpStatusCode.Forbidden, (await http.GetAsync("/operators/dead-letters/failing")).StatusCode);
        http.DefaultRequestHeaders.Add("X-Operator", "yes");
        await Eventually.HoldsAsync(async () =>
        {
            var page = await http.GetFromJsonAsync<JsonElement>("/operators/dead-letters/failing");
            var letter = Assert.Single(page.GetProperty("items").EnumerateArray());
            Assert.Equal("7", letter.GetProperty("fields").GetProperty("number").GetString());
        }, "the dead letter is listed");
        var unknown = await http.GetAsync("/operators/dead-letters/other");
        Assert.Equal(HttpStatusCode.NotFound, unknown.StatusCode);
        Assert.Equal(DeadLetterEndpoints.UnknownStream, (await unknown.Content.ReadFromJsonAsync<JsonElement>()).GetProperty("type")
            .GetString());

        const string Requeue = "/operators/dead-letters/failing/requeue";
        Assert.Equal("""{"count":1,"next":null,"dryRun":true}""", await PostAsync("?dryRun=true&reason=always+fails&type=event&youngerThan=01:00:00"));
        Assert.Equal("""{"count":0,"next":null,"dryRun":false}""", await PostAsync("?olderThan=01:00:00"));
        Assert.Equal("""{"count":1,"next":null,"dryRun":false}""", await PostAsync("?group=g"));
        foreach (var bad in (string[])["?group=other", "?limit=0", "?from=x", "?olderThan=-01:00:00", "?olderThan=soon"])
        {
            Assert.Equal(HttpStatusCode.BadRequest, (await http.PostAsync(Requeue + bad, null)).StatusCode);
        }
        await app.StopAsync();

        async Task<string> PostAsync(string query) => await (await http.PostAsync(Requeue + query, null)).Content.ReadAsStringAsync();
    }

    [Theory]
    [InlineData("shop/orders")]
    [InlineData("/Stühle: 100% + {1} & more?#")]
    public async Task Stream_may_have_any_name(string stream)
    {
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        builder.AddRedisCoordination().ConfigureEvent<Event>(e => e.Stream = stream)
            .AddHandler<Event, Failing>("a/b &", group => group.MaxDeliveries = 1);
        await using var app = builder.Build();
        app.MapDeadLetters();
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        await app.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Event(7));

        var path = $"/dead-letters/{Uri.EscapeDataString(stream)}";
        var id = "";
        await Eventually.HoldsAsync(async () =>
        {
            var page = await http.GetFromJsonAsync<JsonElement>(path);
            id = Assert.Single(page.GetProperty("items").EnumerateArray()).GetProperty("id").GetString();
        }, "the dead letter is listed");
        Assert.Equal(HttpStatusCode.OK, (await http.GetAsync($"{path}/{id}")).StatusCode);
        Assert.Equal("""{"count":1,"next":null,"dryRun":true}""",
            await (await http.PostAsync($"{path}/requeue?dryRun=true&group={Uri.EscapeDataString("a/b &")}", null)).Content.ReadAsStringAsync());
        Assert.Equal(HttpStatusCode.NoContent, (await http.DeleteAsync($"{path}/{id}")).StatusCode);
        await app.StopAsync();
    }

    internal sealed record Event(int Number);

    private sealed class Failing : IEventHandler<Event>
    {
        public Task HandleAsync(Event message, EventContext context, CancellationToken cancellationToken)
            => throw new InvalidOperationException("This handler always fails.");
    }
}
