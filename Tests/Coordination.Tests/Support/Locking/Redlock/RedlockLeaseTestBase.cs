using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>RedlockLeaseTests</c> of several tiers share.</summary>
public abstract class RedlockLeaseTestBase(RedlockFixture redis)
{
    private protected static readonly LeaseOptions s_once = new() { WaitTimeout = TimeSpan.Zero };

    private protected Task<RedlockClient> ConnectAsync(Action<RedlockOptions>? configure = null)
        => RedlockClient.ConnectAsync(redis.Redis, configure);

    private protected static Task<bool[]> SetAsync(RedlockClient client, string resource, string owner, int nodes)
        => Task.WhenAll(client.Nodes.Take(nodes).Select(n => n.StringSetAsync(resource, owner, TimeSpan.FromMinutes(5), When.NotExists)));
}
