using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>Redis servers shared by all tests of one class. Each test class gets its own servers.</summary>
public abstract class LocalRedisFixture(RedisTopologyOptions options) : ServerFixture, IRedisFixture
{
    private LocalRedis? _redis;

    public LocalRedis Redis => _redis ?? throw new InvalidOperationException("The fixture is not initialized.");

    public string ConnectionString => Redis.Topology.ConnectionString;

    public async Task<IReadOnlyList<RedisProcess>> ReplicasOfAsync(int slot)
    {
        var primary = await Redis.CurrentPrimaryAsync();
        return [.. Redis.Topology.Servers.Where(node => node != primary).Select(node => Redis[node])];
    }

    public Task FlushAsync() => Redis.FlushAsync();

    public override async Task StartAsync() => _redis = await LocalRedis.StartAsync(RedisTopology.Create(options));

    public override async ValueTask DisposeAsync()
    {
        if (_redis is not null)
        {
            await _redis.DisposeAsync();
        }
        GC.SuppressFinalize(this);
    }
}
