using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>Adds a unique index to many records, while a caller keeps changing them.</summary>
internal sealed class MigrationSuite : ISuite
{
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(2);

    public string Name => "migration";

    public IReadOnlyList<Disk> Disks => [Disk.Local, Disk.Slow, Disk.None];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var count = quick ? 100_000 : 1_000_000;
        var topology = RedisTopology.Create(Disk.Current.Servers);
        await using var redis = await LocalRedis.StartAsync(topology);
        using var old = await StartAsync(topology, _ => { });
        foreach (var numbers in Enumerable.Range(0, count).Chunk(1000))
        {
            await StoreOf(old).WriteAsync(tx => Array.ForEach(numbers, number => Set(tx, number)));
        }

        await old.StopAsync();
        using var current = await StartAsync(topology, record => record.Index(s_email));
        var store = StoreOf(current);
        var migrations = current.Services.GetRequiredService<IRecordMigrations>();
        while (await migrations.ListAsync() is [{ State: MigrationState.Waiting }])
        {
            await Task.Delay(s_round);
        }

        var start = Stopwatch.GetTimestamp();
        var initialMemory = GC.GetTotalMemory(forceFullCollection: true);
        var maxMemory = initialMemory;
        List<double> during = [];
        while (await migrations.ListAsync() is [var status])
        {
            Console.WriteLine(status.Description);
            during.AddRange(await MeasureWritesAsync(store, count, s_round));
            maxMemory = Math.Max(maxMemory, GC.GetTotalMemory(forceFullCollection: true));
        }

        var duration = Stopwatch.GetElapsedTime(start);
        var after = await MeasureWritesAsync(store, count, s_round * 5);
        await CheckSampleAsync(store, count);
        await current.StopAsync();

        var p99 = Statistics.Percentile(during, 0.99);
        return new(
        [
            new("migration.records", count, "records"),
            new("migration.duration", duration.TotalSeconds, "s"),
            new("migration.memory", (maxMemory - initialMemory) / 1e6, "MB"),
            new("migration.writes.p99.ms", p99, "ms"),
            new("migration.writes.p99.ratio", p99 / Statistics.Percentile(after, 0.99), "1"),
        ]);
    }

    private static IRedisStore StoreOf(IHost host) => host.Services.GetRequiredService<IRedisStore>();

    private static void Set(IRedisTransaction tx, int number) => tx.Set($"{number}", new Member($"{number}@example.com"));

    private static async Task<IHost> StartAsync(RedisTopology topology, Action<RecordBuilder<Member>> declare)
    {
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = topology.ConnectionString;
        builder.Services.AddRedisCoordinationCore().NamedAfterHost().Record(declare);
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    // The rate is fixed. Otherwise, most writes would fall into the pauses of the migration.
    private static async Task<List<double>> MeasureWritesAsync(IRedisStore store, int count, TimeSpan length)
    {
        List<Task<double>> writes = [];
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(5));
        while (writes.Count < length / timer.Period && await timer.WaitForNextTickAsync())
        {
            writes.Add(WriteAsync(Random.Shared.Next(count)));
        }

        return [.. await Task.WhenAll(writes)];

        async Task<double> WriteAsync(int number)
        {
            var start = Stopwatch.GetTimestamp();
            await store.WriteAsync(tx => Set(tx, number));
            return Stopwatch.GetElapsedTime(start).TotalMilliseconds;
        }
    }

    private static async Task CheckSampleAsync(IRedisStore store, int count)
    {
        for (var number = 0; number < count; number += 199)
        {
            if (await store.FindAsync(s_email, $"{number}@example.com") is null)
            {
                throw new InvalidOperationException($"The index lacks the record {number}.");
            }
        }
    }

    [RedisName("member")]
    private sealed record Member(string Email);
}
