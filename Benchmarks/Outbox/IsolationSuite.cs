using System.Data;
using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Npgsql;

namespace AspireRedis.Benchmarks.Outbox;

/// <summary>Compares two isolation levels of PostgreSQL, for simultaneous requests that each change a row of their own.</summary>
internal sealed class IsolationSuite : ISuite
{
    private const int Requests = 32;

    private int _runs;

    public string Name => "isolation";

    public IReadOnlyList<Disk> Disks => [Disk.Local];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var rounds = quick ? 8 : 32;
        await using var redis = await OwnServers.StartAsync();
        await using var postgres = new PeerDatabase("autovacuum=off");
        await postgres.WaitUntilReadyAsync();
        await using var connections = NpgsqlDataSource.Create(postgres.ConnectionString);
        await using var app = await StartAsync(redis.ConnectionString, connections);
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };

        await FillAsync(postgres, rows: 100_000);
        await MeasureAsync(http, "warm-up", IsolationLevel.Serializable, pause: 0, rounds);
        List<Measurement> measurements = [];
        foreach (var (rows, pause) in new[] { (100_000, 10), (Requests, 0), (Requests, 10) })
        {
            await FillAsync(postgres, rows);
            foreach (var level in new[] { IsolationLevel.RepeatableRead, IsolationLevel.Serializable })
            {
                var name = $"isolation.{rows}-rows.{pause}-ms.{level}";
                Console.WriteLine($"  {name}");
                measurements.AddRange(await MeasureAsync(http, name, level, pause, rounds));
            }
        }

        await app.StopAsync();
        return new SuiteResult(measurements);
    }

    // With its statistics, PostgreSQL reads a small table without the index. Autovacuum would collect them within a minute.
    private static Task<object?> FillAsync(PeerDatabase postgres, int rows)
        => postgres.QueryAsync($"truncate products; insert into products select id, 0 from generate_series(1, {rows}) id; analyze products");

    private async Task<WebApplication> StartAsync(string redis, NpgsqlDataSource connections)
    {
        var builder = TestHost.CreateWebBuilder(redis);
        builder.Services.AddDbContextPool<Shop>(options => options.UseNpgsql(connections));
        builder.AddRedisCoordination().Configure(options => options.ApplicationName = "isolation").AddOutboxAndInbox<Shop>("shop");
        var app = builder.Build();
        app.MapPost("/products/{id}/sales", SellAsync).RequireIdempotencyKey<Shop>();
        await using (var scope = app.Services.CreateAsyncScope())
        {
            await scope.ServiceProvider.GetRequiredService<Shop>().Database.EnsureCreatedAsync();
        }

        await app.StartAsync();
        return app;
    }

    private Task<CommitResult<IResult>> SellAsync(int id, IsolationLevel level, int pause, Shop shop, IIdempotentRequest request)
    {
        return request.CommitAsync(shop, ChangeAsync, level);

        async Task<IResult> ChangeAsync()
        {
            Interlocked.Increment(ref _runs);
            var product = await shop.Set<Product>().SingleAsync(product => product.Id == id);

            // This stands for further queries, and for the way to a database on another machine.
            await Task.Delay(pause);
            product.Sold++;
            return Results.Ok();
        }
    }

    private async Task<Measurement[]> MeasureAsync(HttpClient http, string name, IsolationLevel level, int pause, int rounds)
    {
        _runs = 0;
        var failures = 0;
        var clock = Stopwatch.StartNew();
        for (var round = 0; round < rounds; round++)
        {
            var successes = await Task.WhenAll(Enumerable.Range(1, Requests).Select(TrySellAsync));
            failures += successes.Count(isSuccess => !isSuccess);
        }

        var total = (double)rounds * Requests;
        return
        [
            new($"{name}.failed", 100 * failures / total, "%"),
            new($"{name}.runs", _runs / total, "1"),
            new($"{name}.round", clock.Elapsed.TotalMilliseconds / rounds, "ms"),
        ];

        async Task<bool> TrySellAsync(int id)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, $"/products/{id}/sales?level={level}&pause={pause}");
            request.Headers.Add("Idempotency-Key", $"{Guid.NewGuid()}");
            using var response = await http.SendAsync(request);
            return response.IsSuccessStatusCode;
        }
    }

    private sealed class Product
    {
        public int Id { get; init; }

        public int Sold { get; set; }
    }

    private sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
    {
        protected override void OnModelCreating(ModelBuilder modelBuilder)
            => modelBuilder.AddOutboxAndInbox().Entity<Product>().ToTable("products");
    }
}
