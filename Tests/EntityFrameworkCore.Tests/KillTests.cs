using AspireRedis.Hosting;

namespace AspireRedis.EntityFrameworkCore.Tests;

[Trait("Speed", "Long")]
public sealed class KillTests(ITestOutputHelper output)
{
    private const int Rounds = 3;

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(0, 0)]
    [InlineData(2, 3)]
    public async Task Committed_rows_take_effect_once_and_in_order_while_all_is_killed(int replicas, int sentinels)
    {
        using var directory = new TemporaryDirectory();
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = replicas, Sentinels = sentinels });
        await using var postgres = new LocalPostgres("fsync=off", "max_connections=200");
        await postgres.WaitUntilReadyAsync();
        var connection = $"{postgres.ConnectionString};Database=ledger";
        var options = new DbContextOptionsBuilder<Ledger>().UseNpgsql($"{connection};Pooling=false").Options;
        await CreateTablesAsync(options);
        var stopFile = Path.Combine(directory.Path, "stop");
        var settings = new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = servers.ConnectionString,
            ["ConnectionStrings__ledger"] = connection,
            ["StopFile"] = stopFile,
        };
        var workers = Enumerable.Range(0, 4).Select(_ => StartWorker()).ToArray();
        try
        {
            for (var round = 0; round < Rounds; round++)
            {
                for (var i = 0; i < workers.Length; i++)
                {
                    await ProgressAsync(options, $"killing worker {i}");
                    Assert.False(workers[i].HasExited, workers[i].Output);
                    await workers[i].DisposeAsync();
                    workers[i] = StartWorker();
                }

                await ProgressAsync(options, "killing Redis");
                await KillPrimaryAsync(servers, failsOver: sentinels > 0);
                await ProgressAsync(options, "killing PostgreSQL");
                await postgres.KillAndRestartAsync();
            }

            await ProgressAsync(options, "stopping");
            await File.WriteAllTextAsync(stopFile, "");
            await Task.WhenAll(workers.Select(worker => worker.WaitForOutputAsync("Stopped writing.", s_bound)));
            await Eventually.HoldsAsync(() => AssertEffectsAsync(options), "each write has had its effects", s_bound);
            await Eventually.HoldsAsync(() => AssertDrainedAsync(servers, options), "no duplicate is waiting", s_bound);
            await AssertEffectsAsync(options);
        }
        finally
        {
            foreach (var worker in workers)
            {
                await worker.DisposeAsync();
            }
        }

        ServiceProcess StartWorker() => Worker.Start(settings);
    }

    private static async Task CreateTablesAsync(DbContextOptions<Ledger> options)
    {
        await using var ledger = new Ledger(options);
        await ledger.Database.EnsureCreatedAsync();
        ledger.AddRange(Worker.Keys.Select(key => new Counter { Id = key }));
        await ledger.SaveChangesAsync();
    }

    private static async Task KillPrimaryAsync(OwnServers servers, bool failsOver)
    {
        if (!failsOver)
        {
            servers.Server.Kill();
            await servers.Server.StartAsync();
            return;
        }

        await servers.Redis.WaitUntilCompleteAsync();
        var primary = await servers.Redis.CurrentPrimaryAsync();
        servers.Redis[primary].Kill();
        await servers.Redis.WaitForPrimaryOtherThanAsync(primary);
        await servers.Redis[primary].StartAsync();
    }

    private static async Task AssertEffectsAsync(DbContextOptions<Ledger> options)
    {
        await using var ledger = new Ledger(options);
        var notes = await ledger.Notes.AsNoTracking().OrderBy(note => note.Id).ToListAsync();
        foreach (var key in Worker.Keys)
        {
            var numbers = notes.Where(note => note.Key == key).ToLookup(note => note.Kind, note => note.Number);
            Assert.NotEmpty(numbers[Worker.Written]);
            Assert.Equal(numbers[Worker.Written], numbers[Worker.Handled]);
            Assert.Equal(numbers[Worker.Written], numbers[Worker.Followed]);
        }
    }

    private static async Task AssertDrainedAsync(OwnServers servers, DbContextOptions<Ledger> options)
    {
        await using var ledger = new Ledger(options);
        Assert.Empty(await ledger.Outbox.ToListAsync());
        using var redis = await StackExchange.Redis.ConnectionMultiplexer.ConnectAsync(await servers.Redis.DirectConnectionStringAsync());
        var database = redis.GetDatabase();
        foreach (var partition in Worker.Keys.Select(new Partitions("keys", 4).TagOf))
        {
            foreach (var stream in new[] { App.Stream, "events:noted" })
            {
                // After a failover, the lag that Redis reports can be too high.
                var key = $"{stream}:{partition}";
                var group = Assert.Single(await database.StreamGroupInfoAsync(key));
                Assert.Equal((await database.StreamInfoAsync(key)).LastGeneratedId, group.LastDeliveredId);
                Assert.Equal(0, group.PendingMessageCount);
            }
        }
    }

    /// <summary>Waits until more events have passed through both handlers, so that the next fault hits a working system.</summary>
    private async Task ProgressAsync(DbContextOptions<Ledger> options, string next)
    {
        var before = await CountAsync();
        await Eventually.TrueAsync(async () => await CountAsync() > before + 50, $"events are handled before {next}", s_bound);
        output.WriteLine($"{before} events have passed; {next}");

        async Task<int> CountAsync()
        {
            await using var ledger = new Ledger(options);
            return await ledger.Notes.CountAsync(note => note.Kind == Worker.Followed);
        }
    }
}
