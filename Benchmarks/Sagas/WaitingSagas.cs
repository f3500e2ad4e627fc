using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Sagas;

/// <summary>Measures what sagas cost while they wait for a signal. The baseline has 1,000 of them.</summary>
internal static class WaitingSagas
{
    private const int Baseline = 1000;

    private static readonly TimeSpan s_window = TimeSpan.FromSeconds(10);

    public static async Task<Measurement[]> MeasureAsync(int count)
    {
        await using var redis = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None });
        await using var admin = await ConnectionMultiplexer.ConnectAsync($"{redis.ConnectionString},allowAdmin=true");
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Services.AddRedisCoordinationCore().NamedAfterHost().AddSaga<Trip>(trip => trip
            .Group(group => group.MaxConcurrency = 64)
            .WaitFor<Approved>("approval", TimeSpan.FromDays(2)));
        using var host = builder.Build();
        await host.StartAsync();

        var root = host.Services.Deployment();
        var before = await AddAsync(Baseline);
        var after = await AddAsync(count);
        await host.StopAsync();
        return
        [
            new("saga.waiting.count", count, "1"),
            new("saga.waiting.bytes", (after.Redis - before.Redis) / count, "B"),
            new("saga.waiting.managed_growth", (after.Heap - before.Heap) / 1e6, "MB"),
            new("saga.waiting.commands", after.Commands, "1/s"),
            new("saga.waiting.commands.bare", before.Commands, "1/s"),
        ];

        async Task<(double Redis, double Heap, double Commands)> AddAsync(int added)
        {
            foreach (var ids in Enumerable.Range(0, added).Select(_ => $"{Guid.NewGuid():N}").Chunk(100))
            {
                await root.Store.WriteAsync(tx => Array.ForEach(ids, id => tx.Start(id, new Trip("Oslo"))));
            }
            await Eventually.TrueAsync(
                async () => await root.Backend.ConsumerGroups.DescribeAsync("saga:trip", "saga-trip") is { Pending: 0 }
                    && await SagaWriter.AllOf(root.Store).Single().Store.CountAsync(SagaStatus.Running) == 0,
                "all sagas wait",
                TimeSpan.FromMinutes(5));

            var start = await InfoAsync("total_commands_processed");
            await Task.Delay(s_window);
            var commands = await InfoAsync("total_commands_processed") - start;
            return (await InfoAsync("used_memory"), GC.GetTotalMemory(forceFullCollection: true), commands / s_window.TotalSeconds);
        }

        async Task<double> InfoAsync(string name)
        {
            var fields = (await admin.GetServers()[0].InfoAsync()).SelectMany(section => section);
            return double.Parse(fields.First(field => field.Key == name).Value, CultureInfo.InvariantCulture);
        }
    }

    [RedisName("trip")]
    private sealed record Trip(string City);

    [RedisName("approved")]
    private sealed record Approved;
}
