using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the release check of a service with an outbox.</summary>
public sealed class ReleaseTests() : SqlTestBase(TestDatabase.Sqlite())
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Row_whose_name_belongs_to_another_service_stays_as_failed_until_it_is_shared(bool isTimer)
    {
        await using var servers = await OwnServers.StartAsync();
        var builder = TestHost.CreateBuilder(servers.ConnectionString, "Orders");
        builder.Services.AddRedisCoordinationCore().NamedAfterHost();
        using var orders = builder.Build();
        await orders.Services.GetRequiredService<IRedisStore>()
            .WriteAsync(tx => tx.Schedule(new OfOrders.Numbered("a"), TimeSpan.FromDays(1), key: "7"));
        var app = await StartAsync(new App { RedisConnection = servers.ConnectionString });

        await (isTimer ? app.SaveAsync(ledger => ledger.Schedule(new Numbered("a", 1), TimeSpan.Zero, key: "7")) : app.PublishAsync(1));

        await Eventually.HoldsAsync(
            async () =>
            {
                var row = Assert.Single(await app.ReadAsync(ledger => ledger.Outbox));
                Assert.Matches(" Orders .*'numbered'", row.Error);
            },
            "the row has failed");
        await StopAppsAsync();
        var sharing = await StartAsync(new App
        {
            RedisConnection = servers.ConnectionString,
            Configure = redis => redis.Shares("numbered"),
            ConfigureOutbox = outbox => outbox.PollInterval = TimeSpan.FromMilliseconds(100),
            Handle = App.NoteAsync,
        });
        await Eventually.HoldsAsync(async () => Assert.Equal([1], await sharing.NotesAsync()), "the event is handled");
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
        [RedisName("numbered")]
        public sealed record Numbered(string Key);
    }
}
