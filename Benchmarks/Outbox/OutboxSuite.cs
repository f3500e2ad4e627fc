using System.Net.Http.Json;
using AspireRedis.Benchmarks.Orders;
using AspireRedis.Harness;
using Npgsql;

namespace AspireRedis.Benchmarks.Outbox;

/// <summary>Compares our outbox and inbox with Wolverine's, in turns on one PostgreSQL. See Benchmarks/SqlShop/Outbox.cs.</summary>
internal sealed class OutboxSuite : ISuite
{
    private const int Callers = 16;

    private const string Reset
        = "truncate sales, invoices, redis_inbox, redis_outbox, redis_outbox_locks, wolverine_outbox.wolverine_incoming_envelopes";

    public string Name => "outbox";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var sales = quick ? 2000 : 4000;
        var rounds = quick ? 3 : 5;
        var program = await SqlShopSystem.BuildAsync();
        await using var redis = await OwnServers.StartAsync();
        await using var postgres = new LocalPostgres(
            "shared_buffers=256MB", "max_wal_size=4GB", "jit=off", "autovacuum_naptime=10s");
        await postgres.WaitUntilReadyAsync();
        var connection = $"{postgres.ConnectionString};Database=postgres;SSL Mode=Disable;GSS Encryption Mode=Disable";
        await using var database = NpgsqlDataSource.Create(connection);
        var environment = new Dictionary<string, string?>
        {
            // No caller and no handler has to wait for a connection.
            ["ConnectionStrings__shop"] = $"{connection};Maximum Pool Size=40",
            ["ConnectionStrings__redis"] = redis.ConnectionString,
        };
        ShopServices.RunAsDeployed(environment);
        // On two busy cores, tiered compilation needs minutes to reach full speed, and the rounds would measure its progress.
        environment["DOTNET_TieredCompilation"] = "0";

        // Our side creates the tables, which EF Core does only in an empty database.
        var ourUrl = ShopServices.NewUrl();
        await using var ours = ServiceProcess.StartDotNet(program, environment, ["outbox-redis", "--urls", ourUrl]);
        await ours.WaitHealthyAsync(new Uri($"{ourUrl}/health"));
        var peerUrl = ShopServices.NewUrl();
        await using var peer = ServiceProcess.StartDotNet(program, environment, ["outbox", "--urls", peerUrl]);
        await peer.WaitHealthyAsync(new Uri($"{peerUrl}/health"));

        using var http = new HttpClient();
        List<Rates> measured = [];
        for (var round = -1; round < rounds; round++)
        {
            var rates = new Rates(
                await MeasureAsync(ours, ourUrl, isOrdered: false),
                await MeasureAsync(peer, peerUrl, isOrdered: false),
                await MeasureAsync(ours, ourUrl, isOrdered: true));
            Console.WriteLine($"  {rates.Ours:0}, ordered {rates.Ordered:0}, against {rates.Peer:0}{(round < 0 ? " (warm-up)" : "")}");
            if (round >= 0)
            {
                measured.Add(rates);
            }
        }

        return new SuiteResult(
        [
            new("outbox.sql.throughput.ratio", Median(rates => rates.Ours / rates.Peer), "1", "at least 1"),
            new("outbox.ordered.sql.throughput.ratio", Median(rates => rates.Ordered / rates.Peer), "1", ""),
            new("outbox.throughput", Median(rates => rates.Ours), "1/s", ""),
            new("outbox.ordered.throughput", Median(rates => rates.Ordered), "1/s", ""),
            new("outbox.sql.throughput", Median(rates => rates.Peer), "1/s", ""),
        ]);

        double Median(Func<Rates, double> value) => Statistics.Median(measured.Select(value));

        async Task<double> MeasureAsync(ServiceProcess service, string url, bool isOrdered)
        {
            using var response = await http.PostAsJsonAsync($"{url}/rounds", new { Callers, Sales = sales, IsOrdered = isOrdered });
            if (!response.IsSuccessStatusCode)
            {
                throw new InvalidOperationException($"The round failed:\n{service.Output}");
            }

            // Otherwise, old rows and their clean-up would slow down the next round.
            await using var reset = database.CreateCommand(Reset);
            await reset.ExecuteNonQueryAsync();
            return await response.Content.ReadFromJsonAsync<double>();
        }
    }

    private sealed record Rates(double Ours, double Peer, double Ordered);
}
