using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;

namespace AspireRedis.Chaos.Regions;

/// <summary>
/// Tests backup and restore. Places many orders, backs up the standby region, and restores the backup into an empty system with the
/// operator's tool. Then compares the restored data with the responses that customers received.
/// </summary>
internal sealed class BackupDrill(RegionDrillOptions options, string directory, TextWriter progress)
{
    private const int AtOnce = 24;
    private const int Batch = 500;
    private const int OrdersOfAShelf = 2000;

    private static readonly TimeSpan s_settleBound = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_syncBound = TimeSpan.FromMinutes(2);

    private readonly string _file = Path.Combine(directory, "backup.tar.gz");
    private readonly History _history = new(TimeProvider.System);

    // Includes spare shelves, because the product is sold out for about a third of the customers.
    private readonly Assortment _assortment = new((options.BackupOrders / OrdersOfAShelf * 2) + 2, Customers.DefaultRate);

    /// <summary>Runs the drill with two new systems, one for the backup and one for the restore.</summary>
    /// <exception cref="TimeoutException">A system did not start, or did not finish its work in time.</exception>
    public static Task<BackupDrillResult> RunAsync(RegionDrillOptions options, string directory, TextWriter progress,
        CancellationToken cancellationToken)
        => new BackupDrill(options, directory, progress).RunAsync(cancellationToken);

    private async Task<BackupDrillResult> RunAsync(CancellationToken cancellationToken)
    {
        var mails = new List<SentMail>();
        TimeSpan placing;
        TimeSpan saving;
        await using (var shop = await StartAsync("before", cancellationToken))
        {
            placing = await PlaceAsync(shop, cancellationToken);
            saving = await BackUpAsync(shop, cancellationToken);
            mails.AddRange(await StateReader.MailsAsync(shop.MailDirectory));
        }
        await progress.WriteLineAsync("The old system was deleted. Restoring the backup into a new one.", cancellationToken);
        await using var empty = await StartAsync("after", cancellationToken);
        var restoring = await RestoreAsync(empty, cancellationToken);
        await using var reader = await ReaderAsync(empty, cancellationToken);
        await Poll.UntilAsync(_ => reader.UnsettledAsync(), s_settleBound, "all events are handled", cancellationToken);
        await Poll.UntilAsync(token => BehindAsync(empty, token), s_syncBound, "all servers have the same data", cancellationToken);
        mails.AddRange(await StateReader.MailsAsync(empty.MailDirectory));
        var orders = await reader.OrdersAsync();
        var seen = new Observations(_history.Purchases, orders, await reader.ProductsAsync(_assortment.Initial), await reader.HeldAsync(),
            mails);
        return new BackupDrillResult(orders.Count, Seconds(placing), new FileInfo(_file).Length, Seconds(saving), Seconds(restoring),
            [.. Checker.Check(seen).Select(v => $"{v.Kind}: {v.Detail}")]);
    }

    private async Task<TimeSpan> BackUpAsync(TwoRegionShop shop, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        var server = ServersOf(shop[TwoRegionShop.FirstStandby]).Last();
        await ToolAsync(shop, ["backup", "--dir", server.Directory, "--to", _file, "--", .. server.CliOptions], cancellationToken);
        return Stopwatch.GetElapsedTime(began);
    }

    /// <summary>Follows the steps of "Restore the regions" in <c>docs/guides/runbooks.md</c>.</summary>
    private async Task<TimeSpan> RestoreAsync(TwoRegionShop shop, CancellationToken cancellationToken)
    {
        var operations = new DrillOperations(shop, directory, progress);
        var standby = shop[TwoRegionShop.FirstStandby];
        await operations.UntilInSyncAsync(standby, cancellationToken);

        var began = Stopwatch.GetTimestamp();
        foreach (var service in shop.Sites.SelectMany(site => site.Services.Append(site.Agent)))
        {
            service.Kill();
        }
        var servers = shop.Sites.SelectMany(ServersOf).ToList();
        await Task.WhenAll(servers.Select(server => server.StopAsync(cancellationToken)));
        foreach (var server in servers)
        {
            await ToolAsync(shop, ["restore", "--dir", server.Directory, "--from", _file], cancellationToken);
        }

        await Task.WhenAll(servers.Select(server => server.StartAsync(cancellationToken)));
        await operations.UntilLeaseIsOverAsync(standby, cancellationToken);
        await ToolAsync(shop, ["promote", TwoRegionShop.FirstActive, "--accept-loss"], cancellationToken);
        await Task.WhenAll(shop.Sites.Select(site => site.StartAsync(cancellationToken)));
        await operations.UntilInSyncAsync(standby, cancellationToken);
        await ToolAsync(shop, ["resume"], cancellationToken);
        await shop.WaitUntilWholeAsync(cancellationToken);
        return Stopwatch.GetElapsedTime(began);
    }

    private static IEnumerable<RedisProcess> ServersOf(RegionSite site) => site.Redis.Topology.Servers.Select(node => site.Redis[node]);

    private Task<TwoRegionShop> StartAsync(string name, CancellationToken cancellationToken)
        => TwoRegionShop.StartAsync(Directory.CreateDirectory(Path.Combine(directory, name)).FullName, options.Latency, options.Durability,
            automatic: false, cancellationToken);

    private async Task<TimeSpan> PlaceAsync(TwoRegionShop shop, CancellationToken cancellationToken)
    {
        using (var inventory = ShopKeys.NewClient(shop[TwoRegionShop.FirstActive].Inventory.Address))
        {
            await _assortment.PutAsync(inventory, cancellationToken);
        }
        using var customers = new Customers([shop[TwoRegionShop.FirstActive].Orders.Address], _assortment, _history, options.Seed,
            Customers.DefaultRate);
        var began = Stopwatch.GetTimestamp();
        var batch = Math.Min(Batch, options.BackupOrders);
        for (var number = 0; _history.Acknowledged < options.BackupOrders; number += batch)
        {
            _assortment.Show(_history.Acknowledged / OrdersOfAShelf);
            await customers.ServeAsync(number, batch, AtOnce, cancellationToken);
            if (number % (20 * Batch) == 0)
            {
                await progress.WriteLineAsync(string.Create(CultureInfo.InvariantCulture,
                    $"{_history.Acknowledged} orders after {Stopwatch.GetElapsedTime(began).TotalSeconds:0} s"), cancellationToken);
            }
        }
        var took = Stopwatch.GetElapsedTime(began);
        await using var reader = await ReaderAsync(shop, cancellationToken);
        await Poll.UntilAsync(_ => reader.UnsettledAsync(), s_settleBound, "all events are handled", cancellationToken);
        // Waits for replication, because a standby's backup contains only the data that has reached the standby.
        await Poll.UntilAsync(token => BehindAsync(shop, token), s_syncBound, "all servers have the same data", cancellationToken);
        return took;
    }

    private static async Task<string?> BehindAsync(TwoRegionShop shop, CancellationToken cancellationToken)
    {
        var offsets = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (var topology in new[] { TwoRegionShop.FirstActive, TwoRegionShop.FirstStandby }.Select(r => shop[r].Redis.Topology))
        {
            foreach (var server in topology.Servers)
            {
                var info = (string)(await server.Address.ExecuteAsync(
                    topology.Options.Login, topology.Options.Tls, cancellationToken, "INFO", "replication"))!;
                offsets.Add($"{server.Address}", info.Split("\r\n").First(l => l.StartsWith("master_repl_offset:", StringComparison.Ordinal)));
            }
        }
        return offsets.Values.Distinct(StringComparer.Ordinal).Count() == 1 ? null : string.Join(", ", offsets);
    }

    private static async Task<StateReader> ReaderAsync(TwoRegionShop shop, CancellationToken cancellationToken)
    {
        var redis = shop[TwoRegionShop.FirstActive].Redis;
        return await StateReader.ConnectAsync(redis.Topology, await redis.CurrentPrimaryAsync(cancellationToken));
    }

    private async Task ToolAsync(TwoRegionShop shop, string[] arguments, CancellationToken cancellationToken)
    {
        var configuration = Path.Combine(directory, "regions.json");
        await File.WriteAllTextAsync(configuration,
            JsonSerializer.Serialize(shop.Regions.ConfigurationOf(TwoRegionShop.FirstStandby, control: true)), cancellationToken);
        var exitCode = await CommandLine.RunAsync(
            ["region", "--config", configuration, .. arguments], TextReader.Null, progress, progress, cancellationToken);
        if (exitCode != ExitCode.Success)
        {
            throw new InvalidOperationException($"'region {arguments[0]}' failed with exit code {exitCode}.");
        }
    }

    private static double Seconds(TimeSpan time) => Math.Round(time.TotalSeconds, 3);
}

/// <summary>The result of a backup drill.</summary>
/// <param name="Orders">The number of restored orders.</param>
/// <param name="PlacedS">The time taken to place the orders, in seconds.</param>
/// <param name="Bytes">The size of the backup.</param>
/// <param name="BackupS">The duration of the backup, in seconds.</param>
/// <param name="RestoreS">The time from stopping the system until it is healthy again, in seconds.</param>
/// <param name="Violations">The descriptions of all broken guarantees.</param>
internal sealed partial record BackupDrillResult(int Orders, double PlacedS, long Bytes, double BackupS, double RestoreS,
    IReadOnlyList<string> Violations)
{
    [JsonIgnore]
    public bool IsGood => Violations.Count == 0;

    public string Json() => JsonSerializer.Serialize(this, BackupDrillJson.Default.BackupDrillResult);

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true)]
    [JsonSerializable(typeof(BackupDrillResult))]
    private sealed partial class BackupDrillJson : JsonSerializerContext;
}
