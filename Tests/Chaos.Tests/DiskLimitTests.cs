using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Tests;

public sealed class DiskLimitTests : IAsyncLifetime
{
    private readonly TemporaryDirectory _directory = new();
    private LocalRedis _redis = null!;

    public async ValueTask InitializeAsync()
    {
        DiskLimit.PrepareForChildren();
        // With "appendfsync always", the server would exit when its disk is full.
        var options = new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofEverySecond };
        _redis = await LocalRedis.StartAsync(RedisTopology.Create(options), _directory.Path);
    }

    [Fact]
    public async Task Server_with_a_full_disk_rejects_writes_until_space_is_freed_and_loses_no_data()
    {
        var server = _redis[_redis.Topology.Primary];
        await using var client = await ConnectionMultiplexer.ConnectAsync(_redis.Topology.ConnectionString);
        var database = client.GetDatabase();
        await database.StringSetAsync("before", "full");

        DiskLimit.Fill(server.ProcessId);
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    await database.StringSetAsync("while", "full");
                    return false;
                }
                catch (RedisServerException e)
                {
                    return e.Kind == RedisErrorKind.Misconfigured;
                }
            },
            "writes are rejected");
        DiskLimit.Free(server.ProcessId);

        await Eventually.TrueAsync(() => database.StringSetAsync("after", "full"), "writes are accepted again");
        server.Kill();
        await server.StartAsync();
        await Eventually.TrueAsync(async () => await database.StringGetAsync("before") == "full"
            && await database.StringGetAsync("after") == "full", "the server has stored both values");
    }

    public async ValueTask DisposeAsync()
    {
        await _redis.DisposeAsync();
        _directory.Dispose();
    }
}
