using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests.Support;

/// <summary>A service in a region that appends numbers to a list, and records which of these writes were acknowledged.</summary>
internal sealed class RegionClient : IAsyncDisposable
{
    public const string List = "numbers";

    private static readonly RedisScript s_add = RedisScript.Load<RegionClient>("add");

    private readonly List<string> _acknowledged = [];
    private int _next;

    private RegionClient(string region, RegionMonitor monitor, RedisDeployment redis)
    {
        Region = region;
        Monitor = monitor;
        Redis = redis;
        Writer = new DurableWriter(redis, Options.Create(new DurableWriterOptions { AcknowledgeTimeout = TimeSpan.FromSeconds(2) }));
    }

    public string Region { get; }

    public RegionMonitor Monitor { get; }

    public RedisDeployment Redis { get; }

    public DurableWriter Writer { get; }

    public IReadOnlyCollection<string> Acknowledged
    {
        get
        {
            lock (_acknowledged)
            {
                return [.. _acknowledged];
            }
        }
    }

    /// <summary>Clears <see cref="Acknowledged"/>.</summary>
    public void Forget()
    {
        lock (_acknowledged)
        {
            _acknowledged.Clear();
        }
    }

    public static async Task<RegionClient> ConnectAsync(TwoRegions regions, string region, LogLines? log = null)
    {
        var monitor = new RegionMonitor(regions.OptionsFor(region), logger: log?.CreateLogger<RegionMonitor>());
        var options = ConfigurationOptions.Parse(regions[region].Topology.ConnectionString);
        options.AbortOnConnectFail = false;
        return new RegionClient(region, monitor, await RedisDeployment.ConnectAsync(options, guard: monitor));
    }

    /// <summary>Appends one number.</summary>
    public async Task WriteAsync(Durability durability = Durability.Memory)
    {
        var number = $"{Region}{Interlocked.Increment(ref _next)}";
        await Writer.EvaluateAsync(s_add, [List], [number], durability, CancellationToken.None);
        lock (_acknowledged)
        {
            _acknowledged.Add(number);
        }
    }

    public async Task WriteAsync(int count, Durability durability = Durability.Memory)
    {
        for (var i = 0; i < count; i++)
        {
            await WriteAsync(durability);
        }
    }

    /// <summary>Writes until the token is cancelled. Ignores rejected writes and writes with an unknown outcome.</summary>
    public async Task WriteUntilAsync(CancellationToken ending, Durability durability = Durability.Memory)
    {
        while (!ending.IsCancellationRequested)
        {
            try
            {
                await WriteAsync(durability);
                // Leaves some processor time for the servers.
                await Task.Delay(1, CancellationToken.None);
            }
            catch (Exception e) when (e is RegionNotActiveException or NotDurableException || RedisFailure.Of(e) != RedisFailureKind.Final
                || e is RedisException)
            {
                await Task.Delay(5, CancellationToken.None);
            }
        }
    }

    public async Task<IReadOnlyCollection<string>> ReadAsync()
        => [.. (await Redis.RunAsync(List, db => db.ListRangeAsync(List), repeatable: true)).Select(v => (string)v!)];

    public async ValueTask DisposeAsync()
    {
        await Writer.DisposeAsync();
        await Redis.DisposeAsync();
        await Monitor.DisposeAsync();
    }
}
