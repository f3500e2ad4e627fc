using System.Net;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore.Idempotency;

public sealed class IdempotencyFaultTests
{
    [Fact]
    public async Task Stored_response_is_replayed_only_when_its_commit_is_durable()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var builder = TestHost.CreateWebBuilder(own.ConnectionString);
        builder.Configuration["Redis:Durability"] = "Memory";
        builder.Configuration["Redis:DurableWriter:AcknowledgeTimeout"] = "00:00:00.2";
        builder.AddRedisCoordination().NamedAfterHost();
        await using var app = builder.Build();
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        app.MapPost("/", (IIdempotentRequest request) => request.CommitAsync(async tx =>
        {
            var balance = await tx.CreditAsync("a");
            replica.Freeze();
            return balance;
        }, new() { Durability = Durability.Replica })).RequireIdempotencyKey();
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()), DefaultRequestHeaders = { { "Idempotency-Key", IdempotencyKey.Of("1") } } };
        var store = app.Services.GetRequiredService<IRedisStore>();
        await Eventually.TrueAsync(async () =>
        {
            Assert.Equal(HttpStatusCode.InternalServerError, (await http.PostAsync("/", null)).StatusCode);
            return await store.BalanceAsync("a") == 1;
        }, "the primary has the commit");

        Assert.Equal(HttpStatusCode.InternalServerError, (await http.PostAsync("/", null)).StatusCode);

        replica.Thaw();
        await Eventually.TrueAsync(async () => await (await http.PostAsync("/", null)).Content.ReadAsStringAsync() == "1", "it is replayed");
    }
}
