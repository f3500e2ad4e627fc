using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

internal static class ChannelMetrics
{
    public static readonly Counter<long> Received = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.channel.received",
        "{message}",
        "Messages received by subscriptions, by outcome: handled, failed, unreadable or dropped.");

    public static readonly Counter<long> Gaps = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.channel.gaps",
        "{gap}",
        "Gaps reported to handlers because messages may be missing, by reason.");

    public static TagList Outcome(string channel, string outcome) => new()
    {
        { "messaging.system", "redis" },
        { "messaging.destination.name", channel },
        { "redis.channel.outcome", outcome },
    };

    public static TagList Reason(string channel, ChannelGapReason reason) => new()
    {
        { "messaging.system", "redis" },
        { "messaging.destination.name", channel },
        { "redis.channel.reason", reason.ToString().ToLowerInvariant() },
    };
}
