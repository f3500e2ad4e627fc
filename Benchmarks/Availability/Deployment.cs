using AspireRedis.Coordination;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Availability;

/// <summary>
/// Runs a primary, two replicas and three Sentinels with the shop's settings, and provides the connections of one client process.
/// </summary>
internal sealed class Deployment : IAsyncDisposable
{
    private Deployment(LocalRedis redis, RedisDeployment client, DurableWriter writer)
    {
        Redis = redis;
        Client = client;
        Writer = writer;
    }

    public LocalRedis Redis { get; }

    public RedisDeployment Client { get; }

    public DurableWriter Writer { get; }

    public string Service => Redis.Topology.Options.ServiceName;

    public ConfigurationOptions Options => ConfigurationOptions.Parse(Redis.Topology.ConnectionString);

    public static async Task<Deployment> StartAsync()
    {
        var redis = await LocalRedis.StartAsync(RedisTopology.Create());
        var options = ConfigurationOptions.Parse(redis.Topology.ConnectionString);
        options.ClientName = "benchmark";
        var client = await RedisDeployment.ConnectAsync(options);
        await client.Database.PingAsync();
        return new Deployment(redis, client, new DurableWriter(client, new OptionsWrapper<DurableWriterOptions>(new())));
    }

    /// <summary>Starts a failover with <c>SENTINEL FAILOVER</c>, as an operator would.</summary>
    public async Task PlainFailoverAsync()
    {
        var sentinel = Redis.Topology.Sentinels[0];
        await using var connection = await ConnectionMultiplexer.ConnectAsync(Redis.Topology.ConnectionStringOf(sentinel),
            o => o.CommandMap = CommandMap.Sentinel);
        await connection.GetServer(sentinel.Host, sentinel.Port).SentinelFailoverAsync(Service);
    }

    public async ValueTask DisposeAsync()
    {
        await Writer.DisposeAsync();
        await Client.DisposeAsync();
        await Redis.DisposeAsync();
    }
}
