using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Redis servers for a single test that kills, suspends or empties them.</summary>
public sealed class OwnServers : IAsyncDisposable
{
    private readonly Fixture _fixture;

    private OwnServers(Fixture fixture) => _fixture = fixture;

    /// <summary>Gets all nodes.</summary>
    public LocalRedis Redis => _fixture.Redis;

    /// <summary>Gets the server that started as the primary.</summary>
    public RedisProcess Server => Redis[Redis.Topology.Primary];

    /// <summary>Gets the connection string, which lists the Sentinels if the topology has any.</summary>
    public string ConnectionString => _fixture.ConnectionString;

    /// <summary>Starts the servers.</summary>
    /// <param name="options">The topology, or null for a single server that persists its data.</param>
    public static async Task<OwnServers> StartAsync(RedisTopologyOptions? options = null)
    {
        var fixture = new Fixture(options ?? new RedisTopologyOptions { Replicas = 0, Sentinels = 0 });
        await fixture.InitializeAsync();
        return new OwnServers(fixture);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    private sealed class Fixture(RedisTopologyOptions options) : LocalRedisFixture(options);
}
