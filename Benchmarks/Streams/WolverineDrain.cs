using AspireRedis.Benchmarks.Orders;
using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Measures the work of <see cref="CommittingDrain"/> with Wolverine on PostgreSQL (Benchmarks/SqlShop/Drain.cs).</summary>
internal static class WolverineDrain
{
    private const int WarmUps = 2;

    /// <summary>Returns the median of the messages per second.</summary>
    public static async Task<double> RunAsync(int replicas, int backlog, int rounds)
    {
        var program = await SqlShopSystem.BuildAsync();
        var fsync = Disk.Current == Disk.None ? "fsync=off" : "fsync=on";
        await using var database = new PeerDatabase(fsync, "shared_buffers=256MB", "max_connections=200", "jit=off");
        await database.WaitUntilReadyAsync();
        await database.QueryAsync($"""
            create table balances (id int primary key, charges bigint not null) with (fillfactor = 70);
            insert into balances select i, 0 from generate_series(0, {CommittingDrain.Accounts - 1}) i;
            analyze;
            """);
        if (replicas > 0)
        {
            await database.AddStandbysAsync(replicas);
        }

        // No handler has to wait for a connection.
        var environment = new Dictionary<string, string?>
        {
            ["ConnectionStrings__shop"] = $"{database.ConnectionString};Maximum Pool Size={CommittingDrain.Concurrency + 16}",
            ["Concurrency"] = $"{CommittingDrain.Concurrency}",
        };
        ShopServices.RunAsDeployed(environment);
        var url = ShopServices.NewUrl();
        await using var service = ServiceProcess.StartDotNet(program, environment, ["drain", "--urls", url]);
        await service.WaitHealthyAsync(new Uri($"{url}/health"));

        using var http = new HttpClient { Timeout = TimeSpan.FromMinutes(5) };
        List<double> rates = [];
        for (var round = -WarmUps; round < rounds; round++)
        {
            using var response = await http.PostAsJsonAsync($"{url}/rounds", new { Backlog = backlog, CommittingDrain.Accounts });
            rates.Add(await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<double>());
            Console.WriteLine($"  Wolverine's drain of {backlog:N0} with a commit each: {rates[^1]:N0}/s{(round < 0 ? " (warm-up)" : "")}");
            await database.QueryAsync("truncate wolverine_drain.wolverine_incoming_envelopes");
        }

        if (await database.QueryAsync("select sum(charges)::bigint from balances") is not long sum || sum != backlog * rates.Count)
        {
            throw new InvalidOperationException("Wolverine's handler has not counted each message once.");
        }

        return Statistics.Median(rates.Skip(WarmUps));
    }
}
