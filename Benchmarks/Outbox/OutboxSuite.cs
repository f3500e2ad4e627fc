using AspireRedis.Benchmarks.Orders;
using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Outbox;

/// <summary>
/// Compares our outbox and inbox with three paths of Wolverine, in turns on one PostgreSQL. See Benchmarks/SqlShop/Outbox.cs.
/// </summary>
internal sealed class OutboxSuite : ISuite
{
    private const int Callers = 16;

    private static readonly string[] s_tables =
    [
        "sales", "invoices", "redis_inbox", "redis_outbox", "redis_outbox_locks", "queues.wolverine_queue_invoices",
        "wolverine_outbox_local.wolverine_incoming_envelopes",
        "wolverine_outbox_postgres.wolverine_incoming_envelopes", "wolverine_outbox_postgres.wolverine_outgoing_envelopes",
        "wolverine_outbox_rabbitmq.wolverine_incoming_envelopes", "wolverine_outbox_rabbitmq.wolverine_outgoing_envelopes",
    ];

    public string Name => "outbox";

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var sales = quick ? 2000 : 4000;
        var rounds = quick ? 3 : 5;
        await using var rabbitMq = new LocalRabbitMq();
        var program = await SqlShopSystem.BuildAsync();
        await using var redis = await OwnServers.StartAsync();
        await using var postgres = new PeerDatabase(
            "shared_buffers=256MB", "max_wal_size=4GB", "max_connections=200", "jit=off", "autovacuum_naptime=10s");
        await postgres.WaitUntilReadyAsync();
        await rabbitMq.WaitUntilReadyAsync();
        var environment = new Dictionary<string, string?>
        {
            // No caller and no handler has to wait for a connection.
            ["ConnectionStrings__shop"] = $"{postgres.ConnectionString};Maximum Pool Size=40",
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ConnectionStrings__rabbitmq"] = rabbitMq.ConnectionString,
        };
        ShopServices.RunAsDeployed(environment);
        // On two busy cores, tiered compilation needs minutes to reach full speed, and the rounds would measure its progress.
        environment["DOTNET_TieredCompilation"] = "0";

        // Our side creates the tables, which EF Core does only in an empty database.
        await using var ours = await StartAsync("outbox-redis");
        await using var local = await StartAsync("outbox-local");
        await using var queue = await StartAsync("outbox-postgres");
        await using var broker = await StartAsync("outbox-rabbitmq");

        using var http = new HttpClient();
        Console.WriteLine($"  warm-up: {await MeasureAllAsync()}");
        List<Rates> measured = [];
        for (var round = 0; round < rounds; round++)
        {
            measured.Add(await MeasureAllAsync());
            Console.WriteLine($"  {measured[^1]}");
        }

        return new SuiteResult(
        [
            new("outbox.rabbitmq.ratio", Median(rates => rates.Ours / rates.RabbitMq), "1"),
            new("outbox.postgres.ratio", Median(rates => rates.Ours / rates.Postgres), "1"),
            new("outbox.local.ratio", Median(rates => rates.Ours / rates.Local), "1"),
            new("outbox.ordered.local.ratio", Median(rates => rates.Ordered / rates.Local), "1"),
            new("outbox.throughput", Median(rates => rates.Ours), "1/s"),
            new("outbox.ordered.throughput", Median(rates => rates.Ordered), "1/s"),
            new("peer.rabbitmq.throughput", Median(rates => rates.RabbitMq), "1/s"),
            new("peer.postgres.throughput", Median(rates => rates.Postgres), "1/s"),
            new("peer.local.throughput", Median(rates => rates.Local), "1/s"),
        ]);

        double Median(Func<Rates, double> value) => Statistics.Median(measured.Select(value));

        async Task<Service> StartAsync(string role)
        {
            var url = ShopServices.NewUrl();
            var process = ServiceProcess.StartDotNet(program, environment, [role, "--urls", url]);
            await process.WaitHealthyAsync(new Uri($"{url}/health"));
            return new Service(process, url);
        }

        async Task<Rates> MeasureAllAsync() => new(
            RabbitMq: await MeasureAsync(broker),
            Postgres: await MeasureAsync(queue),
            Ours: await MeasureAsync(ours),
            Local: await MeasureAsync(local),
            Ordered: await MeasureAsync(ours, isOrdered: true));

        async Task<double> MeasureAsync(Service service, bool isOrdered = false)
        {
            using var response = await http.PostAsJsonAsync($"{service.Url}/rounds", new { Callers, Sales = sales, IsOrdered = isOrdered });
            if (!response.IsSuccessStatusCode)
            {
                throw new InvalidOperationException($"The round failed:\n{service.Process.Output}");
            }

            // Otherwise, old rows and their clean-up would slow down the next round.
            // One statement for all tables could deadlock with a service that polls.
            foreach (var table in s_tables)
            {
                await postgres.QueryAsync($"truncate {table}");
            }

            return await response.Content.ReadFromJsonAsync<double>();
        }
    }

    private sealed record Service(ServiceProcess Process, string Url) : IAsyncDisposable
    {
        public ValueTask DisposeAsync() => Process.DisposeAsync();
    }

    private sealed record Rates(double RabbitMq, double Postgres, double Ours, double Local, double Ordered)
    {
        public override string ToString()
            => $"ours {Ours:0}, ordered {Ordered:0}; RabbitMQ {RabbitMq:0}, PostgreSQL queue {Postgres:0}, local queue {Local:0}";
    }
}
