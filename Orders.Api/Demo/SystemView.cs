using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Regions;
using AspireRedis.WebDefaults;

namespace AspireRedis.Orders.Demo;

/// <summary>
/// Describes the current state of Redis for the shop's web page: leases, consumer groups and servers. Reads the state five times a second,
/// and shares it among all clients of this instance.
/// </summary>
internal sealed class SystemView(
    ILeaseInspector leases,
    IDeploymentInspector deployment,
    IConsumerGroups consumers,
    ShopPartitions partitions,
    DemoInventoryClient inventory,
    RegionMonitor? region = null)
{
    private const int MaxLeases = 20;

    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(200);
    // Short, so that the page quickly shows that Redis does not respond.
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1);

    private readonly SharedRead<IReadOnlyList<string>> _skus = new(TimeSpan.FromSeconds(5));
    private readonly SharedRead<SystemSnapshot> _snapshots = new(s_interval);
    private SystemSnapshot _latest = new(false, [], [], [], null, null, null);

    /// <summary>Returns whether anyone may use the operators' endpoints. The web page needs this, because it has no API key.</summary>
    public static bool IsPublic(WebApplication app)
    {
        return app.Configuration.GetValue("System:Public", defaultValue: app.Environment.IsDevelopment());
    }

    public static void Map(WebApplication app)
    {
        var system = app.MapGroup("").WithTags("System");
        if (IsPublic(app))
        {
            system.AllowAnonymous();
        }
        system.MapGet("/system", (SystemView view) => view._snapshots.GetAsync(view.ReadAsync))
            .WithSummary("Returns the leases of the first 20 products, the consumer groups, and the servers.")
            .DisableHttpMetrics();
        system.MapGet("/system/stream", (SystemView view, LiveStreams streams, HttpResponse response)
                => streams.Answer(response, view.StreamAsync))
            .WithSummary("Sends the same data whenever it changes.")
            .DisableRequestTimeout()
            .DisableHttpMetrics();
    }

    private async IAsyncEnumerable<SseItem<SystemSnapshot>> StreamAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var sent = "";
        while (true)
        {
            var snapshot = await _snapshots.GetAsync(ReadAsync);
            var json = JsonSerializer.Serialize(snapshot);
            if (json != sent)
            {
                sent = json;
                yield return new SseItem<SystemSnapshot>(snapshot, "system");
            }
            await Task.Delay(s_interval, cancellationToken);
        }
    }

    /// <summary>Reads the current state. If Redis does not respond in time, returns the previous state.</summary>
    private async Task<SystemSnapshot> ReadAsync()
    {
        if (region?.Current is { IsStandby: true } standby)
        {
            // A standby has no primary to read from.
            _latest = new SystemSnapshot(IsRedisReached: true, [], [], [], Sentinels: null, Failover: null, standby);
            return _latest;
        }

        try
        {
            var servers = deployment.DescribeShardsAsync();
            var groups = consumers.ListAsync();
            var allShards = await servers.WaitAsync(s_timeout);
            var shards = allShards.Where(shard => shard.Status is not null).ToList();
            _latest = new SystemSnapshot(
                IsRedisReached: shards.Count > 0,
                Leases: await DescribeLeasesAsync(),
                Groups: await groups.WaitAsync(s_timeout),
                Servers: [.. shards.SelectMany(ServersOf)],
                Sentinels: shards.FirstOrDefault()?.Status!.Sentinels,
                Failover: deployment.LastFailover,
                Region: region?.Current);
        }
        catch (Exception)
        {
            _latest = _latest with { IsRedisReached = false, Region = region?.Current };
        }
        return _latest;
    }

    private async Task<IReadOnlyList<LeaseStatus>> DescribeLeasesAsync()
    {
        IReadOnlyList<string> skus;
        try
        {
            skus = await _skus.GetAsync(() => inventory.FindSkusAsync(MaxLeases)).WaitAsync(s_timeout);
        }
        catch (Exception)
        {
            // Inventory.Api is unavailable.
            return _latest.Leases;
        }
        var reads = skus.Select(sku => leases.DescribeAsync(partitions.StockLockOf(sku)));
        var statuses = await Task.WhenAll(reads).WaitAsync(s_timeout);
        // The expiry would make each snapshot differ from the previous one.
        return [.. statuses.Select(lease => lease with { Holder = Shorten(lease.Holder), ExpiresIn = null })];
    }

    private static string? Shorten(string? holder)
    {
        return holder?.Length > 8 ? holder[..8] : holder;
    }

    private static IEnumerable<ServerView> ServersOf(ShardStatus shard)
    {
        // Outside a cluster, shards have no number.
        int? number = shard.Slots is null ? null : shard.Number;
        yield return new ServerView(shard.Status!.Primary, "primary", "up", LagBytes: null, number, shard.Slots);
        foreach (var replica in shard.Status.Replicas)
        {
            var state = replica.IsInSync ? "up" : "syncing";
            yield return new ServerView(replica.Address, "replica", state, replica.LagBytes, number, Slots: null);
        }
    }
}

/// <summary>The response for <c>GET /system</c>. If Redis is unreachable, the other properties may be outdated.</summary>
internal sealed record SystemSnapshot(
    bool IsRedisReached,
    IReadOnlyList<LeaseStatus> Leases,
    IReadOnlyList<ConsumerGroupStatus> Groups,
    IReadOnlyList<ServerView> Servers,
    int? Sentinels,
    FailoverReport? Failover,
    RegionState? Region);

internal sealed record ServerView(string Address, string Role, string State, long? LagBytes, int? Shard, string? Slots);
