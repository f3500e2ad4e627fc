using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>LeaseQueueTests</c> of several tiers share.</summary>
public abstract class LeaseQueueTestBase
{
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    private protected static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };

    private protected static Task NothingIsLeftAsync(TestClient client, string resource)
        => Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync(LeaseKeys.Of(resource).Lease)
                && !await client.Database.KeyExistsAsync(LeaseKeys.Of(resource).Queue),
            "the lease is released and the queue is deleted");

    private protected static async Task<AcquireReply> JoinAsync(TestClient client, string name, string owner, TimeSpan handoffTimeout)
    {
        var keys = LeaseKeys.Of(name);
        return AcquireReply.Read(await client.Deployment.EvaluateAsync(RedisScript.Load<LeaseScript>("lease"),
            [keys.Lease, keys.Queue, keys.Fence], ["acquire", owner, (long)handoffTimeout.TotalMilliseconds, 60_000]));
    }
}
