using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>
/// The metrics of one policy. There is no partition tag, because a policy can have one partition per customer.
/// </summary>
internal sealed class RateLimitMetrics(string policy)
{
    private static readonly Counter<long> s_decisions = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.ratelimit.decisions",
        "{decision}",
        "Rate limit decisions, by outcome and source.");

    private static readonly KeyValuePair<string, object?>[] s_sources = Enum.GetNames<RateLimitSource>()
        .Select(name => new KeyValuePair<string, object?>("redis.ratelimit.source", name.ToLowerInvariant()))
        .ToArray();

    private static readonly KeyValuePair<string, object?> s_permitted = new("redis.ratelimit.outcome", "permitted");
    private static readonly KeyValuePair<string, object?> s_rejected = new("redis.ratelimit.outcome", "rejected");

    private readonly KeyValuePair<string, object?> _policy = new("redis.ratelimit.policy", policy);

    public void Decided(bool permitted, RateLimitSource source)
    {
        var outcome = permitted ? s_permitted : s_rejected;
        s_decisions.AddSafely(1, [_policy, outcome, s_sources[(int)source]]);
    }
}
