using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>ConcurrencyLimitTests</c> of several tiers share.</summary>
public abstract class ConcurrencyLimitTestBase
{
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    private protected static ConcurrencyLimit Limited(string policy, int permits, int queue = 0)
        => new ConcurrencyLimit
        {
            Policy = policy, PermitLimit = permits, QueueLimit = queue, QueueTimeout = TimeSpan.FromMinutes(2),
        }.Patient();

    private protected static Task QueuedAsync(TestClient client, string policy, int count) => Eventually.TrueAsync(
        async () => await client.Database.ListLengthAsync($"ratelimit:{policy}:{{x}}:concurrency:queue") == count, $"{count} wait");

    private protected static Task NothingIsLeftAsync(TestClient client, string policy) => Eventually.TrueAsync(
        async () => (await client.KeysOfLimitsAsync(policy)).Count == 0, "no keys are left");
}
