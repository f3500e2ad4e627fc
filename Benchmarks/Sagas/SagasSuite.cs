using AspireRedis.Benchmarks.Orders;
using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Sagas;

/// <summary>Compares sagas with Wolverine's sagas on PostgreSQL, in turns. See Benchmarks/SqlShop/Sagas.cs.</summary>
internal sealed class SagasSuite : ISuite
{
    private const int Callers = 16;

    public string Name => "sagas";

    public async Task<SuiteResult> RunAsync(bool quick)
        => new([.. await CompareAsync(quick), .. await WaitingSagas.MeasureAsync(quick ? 10_000 : 100_000)]);

    private static async Task<Measurement[]> CompareAsync(bool quick)
    {
        var trips = quick ? 1000 : 2000;
        var rounds = quick ? 3 : 5;
        var program = await SqlShopSystem.BuildAsync();
        await using var redis = await OwnServers.StartAsync();
        await using var postgres = new PeerDatabase("shared_buffers=256MB", "max_wal_size=4GB", "max_connections=200", "jit=off");
        await postgres.WaitUntilReadyAsync();
        var environment = new Dictionary<string, string?>
        {
            // No caller and no worker has to wait for a connection.
            ["ConnectionStrings__shop"] = $"{postgres.ConnectionString};Maximum Pool Size=100",
            ["ConnectionStrings__redis"] = redis.ConnectionString,
        };
        ShopServices.RunAsDeployed(environment);
        // On two busy cores, tiered compilation needs minutes to reach full speed, and the rounds would measure its progress.
        environment["DOTNET_TieredCompilation"] = "0";

        var ourUrl = ShopServices.NewUrl();
        var peerUrl = ShopServices.NewUrl();
        await using var ours = ServiceProcess.StartDotNet(program, environment, ["sagas-redis", "--urls", ourUrl]);
        await using var peer = ServiceProcess.StartDotNet(program, environment, ["sagas", "--urls", peerUrl]);
        await ours.WaitHealthyAsync(new Uri($"{ourUrl}/health"));
        await peer.WaitHealthyAsync(new Uri($"{peerUrl}/health"));

        using var http = new HttpClient();
        List<(double Ours, double Peer)> rates = [];
        for (var round = 0; round <= rounds; round++)
        {
            rates.Add((await MeasureAsync(ours, ourUrl), await MeasureAsync(peer, peerUrl)));
            Console.WriteLine($"  {rates[^1].Ours:0} against {rates[^1].Peer:0}{(round == 0 ? " (warm-up)" : "")}");
            // Otherwise, the handled messages and their clean-up would slow down the next round.
            await postgres.QueryAsync("truncate wolverine_sagas.wolverine_incoming_envelopes");
        }
        rates.RemoveAt(0);
        return
        [
            new("saga.sql.throughput.ratio", Statistics.Median(rates.Select(rate => rate.Ours / rate.Peer)), "1"),
            new("saga.throughput", Statistics.Median(rates.Select(rate => rate.Ours)), "1/s"),
            new("saga.sql.throughput", Statistics.Median(rates.Select(rate => rate.Peer)), "1/s"),
        ];

        async Task<double> MeasureAsync(ServiceProcess service, string url)
        {
            using var response = await http.PostAsync($"{url}/rounds?callers={Callers}&trips={trips}", null);
            if (!response.IsSuccessStatusCode)
            {
                throw new InvalidOperationException($"The round failed:\n{service.Output}");
            }
            return await response.Content.ReadFromJsonAsync<double>();
        }
    }
}
