using AspireRedis.Coordination;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about versions, clocks and connections.</summary>
internal static class GeneralRules
{
    private const int MaxKeepAliveSeconds = 300;

    private static readonly TimeSpan s_maxClockDifference = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_maxRoundTrip = TimeSpan.FromMilliseconds(5);

    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "version",
            Severity.Error,
            "The library needs Redis 7.0 or later.",
            "upgrade the servers, replicas first",
            Rule.Servers(s => ServerRules.IsTooOld(s.Version), s => $"it runs {s.Product}")),
        new(
            "versions-differ",
            Severity.Warning,
            "A replica that is older than its primary can fail to apply writes and stop replicating.",
            "upgrade all servers to one version, replicas first",
            FindDifferentVersions),
        new(
            "clocks",
            Severity.Warning,
            "After a failover, leases and reservations expire too early or too late by this difference.",
            "run chrony or systemd-timesyncd on all machines",
            FindDifferentClocks),
        new(
            "far-away",
            Severity.Warning,
            "An order needs three round trips to Redis, "
            + "and up to three more for its lease when other orders wait for the same item.",
            "run the services in the data centre of the primary",
            // Local servers are skipped, because a round trip to them is only slow if the machine is busy.
            Rule.Servers(
                s => s.IsPrimary && !s.IsLocal && s.RoundTrip > s_maxRoundTrip,
                s => $"a round trip takes {Size.Of(s.RoundTrip)}")),
        new(
            "idle-timeout",
            Severity.Warning,
            "The server closes idle connections of services, so the next write or lease waits for a new connection.",
            "CONFIG SET timeout 0",
            Rule.Setting("timeout", seconds => seconds > 0)),
        new(
            "keep-alive",
            Severity.Warning,
            "The server keeps connections and buffers of clients and replicas that no longer exist.",
            "CONFIG SET tcp-keepalive 60",
            Rule.Setting("tcp-keepalive", seconds => seconds is 0 or > MaxKeepAliveSeconds)),
        new(
            "subscriber-buffer",
            Severity.Warning,
            "One subscriber that does not read can fill the server's memory.",
            "CONFIG SET client-output-buffer-limit \"pubsub 32mb 8mb 60\"",
            Rule.Servers(s => s.BufferLimit("pubsub") == 0, _ => "the output buffer for subscribers has no limit")),
    ];

    private static IEnumerable<Fault> FindDifferentVersions(Deployment deployment)
    {
        var products = deployment.Products.ToList();
        if (products.Count == 1)
        {
            return [];
        }

        var description = $"the servers run {string.Join(" and ", products)}";
        return deployment.Servers.Select(server => new Fault(server.Address, description));
    }

    private static IEnumerable<Fault> FindDifferentClocks(Deployment deployment)
    {
        var first = deployment.Servers[0];
        foreach (var server in deployment.Servers)
        {
            var difference = (server.Clock - first.Clock).Duration();
            var uncertainty = (server.RoundTrip + first.RoundTrip) / 2;
            if (difference - uncertainty > s_maxClockDifference)
            {
                var direction = server.Clock > first.Clock ? "ahead of" : "behind";
                yield return new Fault(
                    server.Address,
                    $"its clock is {Size.Of(difference)} {direction} the clock of {first.Address}");
            }
        }
    }
}
