using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Contains the helpers of <see cref="SharedLeaseCases"/> and <see cref="SharedLeaseTimingCases"/>.</summary>
public abstract class SharedLeaseTestBase
{
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);
    // On a busy machine, a waiter may need more than a second to confirm a lease. With a shorter timeout, the waiter would lose its
    // position in the queue.
    private protected static readonly LeaseOptions s_long = new()
    {
        Ttl = TimeSpan.FromSeconds(60), WaitTimeout = TimeSpan.FromSeconds(120), HandoffTimeout = TimeSpan.FromSeconds(30),
    };
    private protected static readonly LeaseOptions s_once = s_long with { WaitTimeout = TimeSpan.Zero };

    private protected static Task QueuedAsync(TestClient client, string name, int count) => Eventually.TrueAsync(
        async () => await client.Database.ListLengthAsync($"{{{name}}}:shared:queue") == count, $"{count} wait for {name}");
}
