using AspireRedis.Benchmarks.Orders;
using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>
/// Measures EF Core and Wolverine on PostgreSQL: each call changes a row and publishes an event, whose handler changes another row.
/// An HTTP request only starts each measurement. The calls run inside the measured process (Benchmarks/SqlShop/Chain.cs).
/// </summary>
internal sealed class SqlChain : IAsyncDisposable
{
    // Like our Redis servers, the primary and its standbys write each commit to disk.
    private readonly PeerDatabase _database = new(
        "shared_buffers=256MB", "max_wal_size=4GB",
        "max_connections=200", "jit=off", "random_page_cost=1.1", "autovacuum_naptime=10s");
    private readonly HttpClient _http = new();
    private readonly string _url = ShopServices.NewUrl();
    private ServiceProcess? _service;

    public async Task StartAsync()
    {
        var program = await SqlShopSystem.BuildAsync();
        await _database.WaitUntilReadyAsync();
        await _database.QueryAsync($"""
            create table counters (id int primary key, value bigint not null) with (fillfactor = 70);
            create table totals (id int primary key, value bigint not null) with (fillfactor = 70);
            insert into counters select i, 0 from generate_series(0, {TransactionsSuite.Records - 1}) i;
            insert into totals select * from counters;
            analyze;
            """);
        // No caller has to wait for a connection.
        var connection = $"{_database.ConnectionString};Maximum Pool Size=64";
        var environment = new Dictionary<string, string?> { ["ConnectionStrings__shop"] = connection };
        ShopServices.RunAsDeployed(environment);
        _service = ServiceProcess.StartDotNet(program, environment, ["chain", "--urls", _url]);
        await _service.WaitHealthyAsync(new Uri($"{_url}/health"));
    }

    /// <summary>Starts replicas, and makes each commit wait for all of them.</summary>
    public Task AddReplicasAsync(int count) => _database.AddStandbysAsync(count);

    /// <summary>Runs a round, and returns the chains per second.</summary>
    public async Task<double> MeasureAsync(TimeSpan length)
    {
        var round = new { TransactionsSuite.Callers, TransactionsSuite.Records, Length = length };
        using var response = await _http.PostAsJsonAsync($"{_url}/rounds", round);
        if (!response.IsSuccessStatusCode)
        {
            throw new InvalidOperationException($"The round on PostgreSQL failed:\n{_service!.Output}");
        }
        // Otherwise, the handled messages would slow down the next round, and their clean-up would slow down the round on Redis.
        await _database.QueryAsync("truncate wolverine_chain.wolverine_incoming_envelopes");
        return await response.Content.ReadFromJsonAsync<double>();
    }

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        if (_service is not null)
        {
            await _service.DisposeAsync();
        }
        await _database.DisposeAsync();
    }
}
