using System.Net;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>PrimaryFollowerTests</c> of several tiers share.</summary>
public abstract class PrimaryFollowerTestBase(SentinelFixture redis) : IAsyncLifetime
{
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    public async Task InitializeAsync()
    {
        foreach (var process in redis.Redis.Processes.Values)
        {
            process.Thaw();
            await process.StartAsync();
        }
        await redis.Redis.WaitUntilCompleteAsync();
    }

    public Task DisposeAsync() => Task.CompletedTask;

    private protected static IPEndPoint Node(RedisNode node) => new(IPAddress.Parse(node.Host), node.Port);
}
