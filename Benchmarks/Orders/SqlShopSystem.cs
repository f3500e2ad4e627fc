using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>Builds the shop in Benchmarks/SqlShop, and runs its three services on a PostgreSQL server with synchronous commits.</summary>
internal sealed class SqlShopSystem() : SmallShop("the peer", roleSuffix: "")
{
    private const string Project = "Benchmarks/SqlShop";

    private readonly PeerDatabase _database = new(
        "shared_buffers=512MB", "max_wal_size=4GB", "max_connections=200", "jit=off", "random_page_cost=1.1", "autovacuum_naptime=10s");

    /// <summary>Builds the peer, and returns the path of its program.</summary>
    public static async Task<string> BuildAsync()
    {
        var folder = Path.Combine(Repository.Root, Project);
        var output = Path.Combine(Repository.Root, "artifacts", "sql-shop");

        // Wolverine does not start with Npgsql 11, which EF Core 11 needs.
        // So both sides are built for EF Core 10, in a folder of their own.
        string[] versions = ["-p:ExtensionsVersion=10.0.16", "--artifacts-path", output];
        await using var build = ServiceProcess.Start(
            "dotnet", ["build", folder, "-c", "Release", "-v", "q", "--disable-build-servers", .. versions]);
        if (await build.WaitForExitAsync(Bound) != 0)
        {
            throw new InvalidOperationException($"Could not build {Project}:\n{build.Output}");
        }
        return Path.Combine(output, "bin/SqlShop/release/SqlShop.dll");
    }

    /// <summary>Starts standbys, and makes each commit wait for all of them.</summary>
    public Task AddStandbysAsync(int count) => _database.AddStandbysAsync(count);

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        await _database.DisposeAsync();
    }

    protected override async Task<Dictionary<string, string?>> StartServersAsync()
    {
        await _database.WaitUntilReadyAsync();
        await _database.QueryAsync(await File.ReadAllTextAsync(Path.Combine(Repository.Root, Project, "schema.sql")));
        return new() { ["ConnectionStrings__shop"] = _database.ConnectionString };
    }

    protected override Task WaitUntilHandledAsync()
    {
        const string IsSettled = """
            select not exists (
                select from reservations where state = 'held' union all
                select from wolverine_inventory.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_orders.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_notifications.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_orders.wolverine_outgoing_envelopes)
            """;
        return _database.WaitUntilAsync(IsSettled, "all messages are handled");
    }
}
