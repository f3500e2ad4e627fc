using AspireRedis.Coordination;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>
/// Increments two counters from both regions, one at level Replica and one at level Region. The shop's orders reveal only
/// a lost write. A counter also shows if an old value has replaced a newer one, or if both regions accept writes.
/// </summary>
internal sealed class RegionCounters : IAsyncDisposable
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(50);

    // Unlike INCR, this script replicates the new value, as a transaction on a record does.
    private static readonly RedisScript s_increment = RedisScript.FromText("drill-increment", """
        local value = (redis.call('GET', KEYS[1]) or 0) + 1
        redis.call('SET', KEYS[1], value)
        return value
        """);

    private readonly TimeProvider _clock = TimeProvider.System;
    private readonly CancellationTokenSource _stopping = new();
    private readonly List<Task> _clients;

    public RegionCounters(TwoRegionShop shop) => _clients = [.. shop.Sites.Select(site => RunAsync(shop, site))];

    /// <summary>Gets the counter that may go back only with the loss of a region.</summary>
    public CounterHistory AtReplica { get; } = new();

    /// <summary>Gets the counter that may never go back.</summary>
    public CounterHistory AtRegion { get; } = new();

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Task.WhenAll(_clients);
        _stopping.Dispose();
    }

    private async Task RunAsync(TwoRegionShop shop, RegionSite site)
    {
        var settings = shop.Regions.ConfigurationOf(site.Name, control: false);
        var regions = new RegionOptions();
        regions.Bind(new ConfigurationBuilder().AddInMemoryCollection(settings).Build());
        var connection = ConfigurationOptions.Parse(site.Redis.ConnectionString);
        connection.AbortOnConnectFail = false;
        await using var monitor = new RegionMonitor(regions);
        await using var redis = await RedisDeployment.ConnectAsync(connection, guard: monitor);
        await using var writer = new DurableWriter(redis, Options.Create(new DurableWriterOptions()));
        await Task.WhenAll(
            CountAsync(writer, site.Name, Durability.Replica, AtReplica),
            CountAsync(writer, site.Name, Durability.Region, AtRegion));
    }

    private async Task CountAsync(DurableWriter writer, string region, Durability level, CounterHistory history)
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                await Task.Delay(s_interval, _stopping.Token);
                var sentAt = _clock.GetUtcNow();
                var value = await writer.EvaluateAsync(s_increment, [$"drill:{level}"], [], level, _stopping.Token);
                history.Add(new Increment(region, sentAt, _clock.GetUtcNow(), (long)value));
            }
            catch (Exception)
            {
                // Only acknowledged increments count. After each fault, the drill waits for one at each level.
            }
        }
    }
}
