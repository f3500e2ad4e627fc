using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Harness.Network;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Counting;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Shop;

/// <summary>
/// Runs the whole shop as local processes: the Redis servers of a <see cref="ShopTopology"/>, and two instances of each service. Further
/// processes increment counters. Tests can cut the network links between all of them.
/// </summary>
internal sealed class ShopUnderTest : IAsyncDisposable
{
    /// <summary>The time within which the shop must be healthy again after a fault has ended.</summary>
    public static readonly TimeSpan RecoveryBound = TimeSpan.FromSeconds(90);

    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(200);

    // A replica that cannot write its append-only file crashes. By default, it would test its whole memory first, which takes a long time.
    private static readonly string[] s_serverSettings = ["crash-memcheck-enabled no"];

    private readonly string _directory;
    private readonly LocalShop _shop;
    private LocalDeployment? _servers;

    private ShopUnderTest(
        string directory, IReadOnlyList<RedisNode> nodes, Func<RedisNode, int>? busPort, Durability durability, int partitions)
    {
        _directory = directory;
        Partitions = new ShopPartitions(partitions);
        var logs = Directory.CreateDirectory(Path.Combine(directory, "logs")).FullName;
        _shop = new LocalShop("", new()
        {
            Instances = 2,
            Bind = SimulatedNetwork.Actual,
            MailDirectory = Path.Combine(directory, "mail"),
            LogDirectory = logs,
        });
        SteadyCounters = [new("counter-1", logs, partitions, durability), new("counter-2", logs, partitions, durability)];
        LateCounters = [new("late-counter-1", logs, partitions, durability), new("late-counter-2", logs, partitions, durability)];
        AllNames = [.. nodes.Select(n => n.Name), .. Services.Select(s => s.Name), .. CounterClients.Select(c => c.Name)];
        foreach (var node in nodes)
        {
            Network.Add(node.Name, () => _servers?[node] is { IsRunning: true } process ? process.ProcessId : null, node.Port);
            if (busPort is not null)
            {
                Network.Reach(node.Name, busPort(node));
            }
        }
        foreach (var service in Services)
        {
            Network.Add(service.Name, () => service.ProcessId, service.Port);
        }
        foreach (var client in CounterClients)
        {
            Network.Add(client.Name, () => client.ProcessId);
        }
        _shop.Settings.SetAll(SettingsFor(durability));
        // Long enough for the simulated load balancer (Readiness), which checks the instances five times a second.
        _shop.Settings["Drain__For"] = "00:00:02";
        _shop.Settings["Orders__Partitions"] = $"{partitions}";
        // The container images of the services set the same limit. Directory.Build.targets gives the reason.
        _shop.Settings["MALLOC_ARENA_MAX"] = "2";
    }

    public LocalDeployment Servers => _servers ?? throw new InvalidOperationException("Redis has not been started.");

    public LocalRedis Redis => (LocalRedis)Servers;

    public LocalCluster Cluster => (LocalCluster)Servers;

    public bool IsCluster => Servers is LocalCluster;

    public SimulatedNetwork Network { get; } = new();

    public IReadOnlyList<ServiceInstance> Orders => _shop.Orders;

    public IReadOnlyList<ServiceInstance> Inventory => _shop.Inventory;

    public IReadOnlyList<ServiceInstance> Notifications => _shop.Notifications;

    /// <summary>Gets all service instances.</summary>
    public IReadOnlyList<ServiceInstance> Services => _shop.Services;

    /// <summary>Gets the two counter clients that run during all faults.</summary>
    public IReadOnlyList<CounterClient> SteadyCounters { get; }

    /// <summary>Gets the two counter clients that some faults start.</summary>
    public IReadOnlyList<CounterClient> LateCounters { get; }

    public IReadOnlyList<CounterClient> CounterClients => [.. SteadyCounters, .. LateCounters];

    /// <summary>Gets the names of all processes.</summary>
    public IReadOnlyList<string> AllNames { get; }

    /// <summary>Gets the partitions of the shop's keys.</summary>
    public ShopPartitions Partitions { get; }

    /// <summary>Gets or sets the number of unsynced bytes that faults have removed from append-only files.</summary>
    public long RemovedBytes { get; set; }

    public string MailDirectory => _shop.MailDirectory;

    /// <summary>Returns the settings that the services need in every run with faults.</summary>
    public static Dictionary<string, string?> SettingsFor(Durability durability) => new()
    {
        ["Redis__Durability"] = $"{durability}",
        // All customers have the same address. Their common limit for unpaid items must not be what prevents overselling.
        ["Reservations__AlwaysAllowedItems"] = "1000000",
        // Shorter than the default, because the run ends only after all abandoned reservations have expired.
        ["Reservations__UnplacedOrderTimeout"] = "00:00:20",
        ["Consumer__MinIdle"] = "00:00:05",
    };

    /// <summary>Starts all processes and waits until they are healthy.</summary>
    /// <param name="directory">The directory for data, logs and emails.</param>
    /// <param name="durability">The durability level of the services.</param>
    /// <param name="partitions">The number of partitions of the shop's keys.</param>
    /// <param name="on">The topology of the Redis servers.</param>
    /// <param name="replicasPerShard">The number of replicas of each primary in a cluster.</param>
    /// <param name="fsync">The setting <c>appendfsync</c> of the servers.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    public static async Task<ShopUnderTest> StartAsync(
        string directory, Durability durability, int partitions, ShopTopology on, int replicasPerShard, AppendFsync fsync,
        CancellationToken cancellationToken)
    {
        // Must be called before any server starts, so that a later fault can simulate a full disk.
        DiskLimit.PrepareForChildren();
        var persistence = fsync == AppendFsync.No ? RedisPersistence.AofNoFsync : RedisPersistence.AofAlways;
        if (on == ShopTopology.Cluster)
        {
            var cluster = RedisClusterTopology.Create(new RedisClusterOptions
            {
                Host = SimulatedNetwork.Announced,
                Bind = SimulatedNetwork.Actual,
                ServerSettings = s_serverSettings,
                ReplicasPerPrimary = replicasPerShard,
                Persistence = persistence,
            }.ForShop());
            return await StartAsync(
                new ShopUnderTest(directory, cluster.Nodes, cluster.BusPortOf, durability, partitions),
                async redis => await LocalCluster.StartAsync(cluster, redis, cancellationToken), cancellationToken);
        }
        var options = new RedisTopologyOptions
        {
            Host = SimulatedNetwork.Announced,
            Bind = SimulatedNetwork.Actual,
            ServerSettings = s_serverSettings,
            Persistence = persistence,
        }.ForShop();
        var topology = RedisTopology.Create(on == ShopTopology.Sentinel ? options : options with { Replicas = 0, Sentinels = 0 });
        return await StartAsync(
            new ShopUnderTest(directory, topology.Nodes, busPort: null, durability, partitions),
            async redis => await LocalRedis.StartAsync(topology, redis, cancellationToken), cancellationToken);
    }

    private static async Task<ShopUnderTest> StartAsync(
        ShopUnderTest shop, Func<string, Task<LocalDeployment>> startAsync, CancellationToken cancellationToken)
    {
        try
        {
            shop._servers = await startAsync(Path.Combine(shop._directory, "redis"));
            shop.Start(shop.SteadyCounters);
            await shop.WaitUntilWholeAsync(cancellationToken);
            await shop.UntilCountingAsync(cancellationToken);
            return shop;
        }
        catch
        {
            await shop.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Replaces the Sentinels with new ones on other ports. Running services must discover the new Sentinels. Services that start later
    /// receive the new addresses.
    /// </summary>
    public Task ReplaceSentinelsAsync(bool reset, CancellationToken cancellationToken) => Redis.ReplaceSentinelsAsync(
        sentinel =>
        {
            var port = PortAllocator.Next();
            Network.Reach(sentinel.Name, port);
            return new RedisAddress(sentinel.Host, port);
        },
        reset, cancellationToken);

    public void StartLateCounters() => Start(LateCounters);

    /// <summary>Waits until each running counter client has incremented each of its counters again.</summary>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    public Task UntilCountingAsync(CancellationToken cancellationToken)
        => Task.WhenAll(CounterClients.Select(client => client.UntilCountingAsync(cancellationToken)));

    public Task StopLateCountersAsync() => Task.WhenAll(LateCounters.Select(client => client.StopAsync()));

    /// <summary>Stops all counter clients, and returns the history of each counter.</summary>
    public async Task<IReadOnlyList<CounterValues>> EndCountingAsync()
    {
        await using var stored = await Counters.StartAsync(Servers.ConnectionString, Partitions.Orders.Count, Durability.Memory);
        List<CounterValues> histories = [];
        foreach (var client in CounterClients)
        {
            await client.StopAsync();
            histories.AddRange(await client.ReadHistoriesAsync(stored));
        }
        return histories;
    }

    /// <summary>Starts all servers and services that are not running.</summary>
    public async Task StartMissingAsync(CancellationToken cancellationToken)
    {
        await Servers.StartMissingAsync(cancellationToken);
        _shop.Settings[LocalShop.RedisSetting] = Servers.ConnectionString;
        await Task.WhenAll(Services.Select(service => service.LaunchAsync()));
    }

    /// <summary>Waits until all Redis nodes and services are healthy. Like a supervisor, restarts processes that have exited.</summary>
    /// <exception cref="TimeoutException">
    /// The shop did not become healthy within <see cref="RecoveryBound"/>. The message says what is missing.
    /// </exception>
    public async Task WaitUntilWholeAsync(CancellationToken cancellationToken)
    {
        using var bound = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        bound.CancelAfter(RecoveryBound);
        var missing = "no check completed";
        try
        {
            while (true)
            {
                await StartMissingAsync(bound.Token);
                if (await MissingAsync(Servers, Services, bound.Token) is not { } now)
                {
                    return;
                }
                if (now != missing)
                {
                    // Logs each change, to show what caused the delay.
                    missing = now;
                    await File.AppendAllTextAsync(Path.Combine(_directory, "logs", "recovery.log"),
                        $"{TimeProvider.System.GetUtcNow():HH:mm:ss.fff} {now}\n", bound.Token);
                }
                await Task.Delay(s_look, bound.Token);
            }
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"The shop did not become healthy within {RecoveryBound.TotalSeconds} s: {missing}");
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(CounterClients.Select(client => client.StopAsync()));
        await _shop.DisposeAsync();
        await (_servers?.DisposeAsync() ?? default);
        await Network.DisposeAsync();
    }

    /// <summary>Returns null if all servers and services are healthy; otherwise, a description of the first problem.</summary>
    public static async Task<string?> MissingAsync(
        LocalDeployment servers, IEnumerable<ServiceInstance> services, CancellationToken cancellationToken)
    {
        try
        {
            var missing = await servers.MissingAsync(cancellationToken);
            foreach (var service in services)
            {
                missing ??= await service.MissingAsync(cancellationToken);
            }
            return missing;
        }
        catch (Exception e) when (e is IOException or InvalidOperationException or FormatException)
        {
            return e.Message;
        }
    }

    private void Start(IEnumerable<CounterClient> clients)
    {
        foreach (var client in clients)
        {
            client.Start(Servers.ConnectionString);
        }
    }
}
