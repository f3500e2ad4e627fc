using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the release check of a service with an outbox.</summary>
public sealed class ReleaseTests() : SqlTestBase(TestDatabase.Sqlite())
{
    [Fact]
    public async Task Outbox_refuses_its_first_timer_if_another_service_owns_the_name()
    {
        await using var servers = await OwnServers.StartAsync();
        var builder = Host.CreateEmptyApplicationBuilder(new() { ApplicationName = "Orders" });
        builder.Configuration["ConnectionStrings:redis"] = servers.ConnectionString;
        builder.Services.AddRedisCoordinationCore();
        using var orders = builder.Build();
        await orders.Services.GetRequiredService<IRedisStore>()
            .WriteAsync(tx => tx.Schedule(new OfOrders.Numbered("a"), TimeSpan.FromDays(1), key: "7"));
        var app = await StartAsync(new App { RedisConnection = servers.ConnectionString, Handle = App.NoteAsync });

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => app.SaveAsync(ledger => ledger.Schedule(new Numbered("a", 1), TimeSpan.FromHours(1), key: "7")));

        Assert.Contains("The service Orders schedules 'numbered'", refusal.Message, StringComparison.Ordinal);
        await StopAppsAsync();
    }

    [Fact]
    public async Task Service_with_an_outbox_does_not_start_on_a_server_that_saves_nothing()
    {
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None });

        await Assert.ThrowsAsync<ReleaseRefusedException>(() => StartAsync(new App { RedisConnection = servers.ConnectionString }));

        await StopAppsAsync();
    }

    private static class OfOrders
    {
        public sealed record Numbered(string Key);
    }
}
