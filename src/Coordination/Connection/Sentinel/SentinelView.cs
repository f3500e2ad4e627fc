using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>One Sentinel's report about the primary.</summary>
/// <param name="Id">
/// The Sentinel's ID. A Sentinel can have several addresses, so an address does not identify it.
/// </param>
/// <param name="Primary">The address of the primary. During a failover, this is already the promoted replica.</param>
/// <param name="Epoch">The configuration epoch. The report with the highest epoch is the newest.</param>
/// <param name="Flags">
/// <c>master</c>, followed by any problems, such as <c>s_down</c>, <c>o_down</c> or <c>failover_in_progress</c>.
/// </param>
/// <param name="Quorum">The number of Sentinels that must consider the primary down before a failover starts.</param>
/// <param name="Replicas">The replicas that the Sentinel does not consider down.</param>
/// <param name="Others">All other Sentinels that this one knows, including any that it considers down.</param>
/// <param name="At">The time of the report, as a timestamp of the clock.</param>
internal sealed record SentinelView(
    string Id,
    EndPoint Primary,
    long Epoch,
    string Flags,
    int Quorum,
    IReadOnlyList<SentinelReplicaView> Replicas,
    IReadOnlyList<(string Id, EndPoint Node)> Others,
    long At)
{
    /// <summary>
    /// Gets all replicas and other Sentinels with their flags, including those that the Sentinel considers down.
    /// </summary>
    public IReadOnlyList<(EndPoint? Node, string Flags)> Listed { get; init; } = [];

    /// <summary>Gets the time after which the Sentinel considers an unresponsive primary down.</summary>
    public TimeSpan DownAfter { get; init; }

    /// <summary>Gets the reason why the Sentinel cannot start a failover; null if it can.</summary>
    public string? Obstacle { get; init; }

    /// <summary>Asks a Sentinel for its report.</summary>
    /// <inheritdoc cref="NodeLink.PipelineAsync" path="/exception"/>
    public static async Task<SentinelView> ReadAsync(
        NodeLink sentinel,
        string service,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        var obstacle = await ReadObstacleAsync(sentinel, service, cancellationToken).ConfigureAwait(false);

        // Request the ID each time, because another Sentinel may now use this address. Request the address last. If the
        // primary changes in the meantime, the report contains the new address with the old epoch. The follower then
        // ignores the report until the next poll. In the reverse order, the report would contain the old address with
        // the new epoch, and the follower would accept it.
        var replies = await sentinel.PipelineAsync(
            cancellationToken,
            ["SENTINEL", "MYID"],
            ["SENTINEL", "MASTER", service],
            ["SENTINEL", "REPLICAS", service],
            ["SENTINEL", "SENTINELS", service],
            ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", service]).ConfigureAwait(false);
        return Of(replies, clock) with { Obstacle = obstacle };
    }

    /// <summary>
    /// Returns true if a Sentinel's error means that it does not monitor the primary, as in a standby region.
    /// </summary>
    public static bool MonitorsNothing(RedisServerException error)
        => error.Message.Contains("No such master", StringComparison.Ordinal);

    /// <summary>Parses the replies that <see cref="ReadAsync"/> receives.</summary>
    /// <exception cref="IOException">A reply has another format, or lacks a field.</exception>
    public static SentinelView Of(IReadOnlyList<object?> replies, TimeProvider clock)
    {
        if (replies is not [string id, var state, object?[] replicaReplies, object?[] otherReplies, object?[] address]
            || address is not [string host, string port]
            || NodeAddress.Parse(host, port) is not { } primary)
        {
            throw new IOException("The Sentinel's replies have an unknown format.");
        }

        var master = NodeFields.OfReply(state);
        var replicas = Array.ConvertAll(replicaReplies, NodeFields.OfReply);
        var others = Array.ConvertAll(otherReplies, NodeFields.OfReply);
        var liveReplicas = replicas
            .Where(replica => !IsDown(replica))
            .Select(replica => ParseReplica(replica, clock));
        var otherSentinels = others
            .Where(other => other.Address is not null)
            .Select(other => (other["runid"], other.Address!));

        return new SentinelView(
            id,
            primary,
            master.Number("config-epoch"),
            master["flags"],
            (int)master.Number("quorum"),
            [.. liveReplicas],
            [.. otherSentinels],
            clock.GetTimestamp())
        {
            Listed = [.. replicas.Concat(others).Select(node => (node.Address, node["flags"]))],
            DownAfter = TimeSpan.FromMilliseconds((int)master.Number("down-after-milliseconds")),
        };
    }

    private static async Task<string?> ReadObstacleAsync(
        NodeLink sentinel,
        string service,
        CancellationToken cancellationToken)
    {
        try
        {
            var checks = await sentinel
                .PipelineAsync(cancellationToken, ["SENTINEL", "CKQUORUM", service], ["INFO", "sentinel"])
                .ConfigureAwait(false);
            var isInTiltMode = NodeFields.OfInfo((string)checks[1]!).Find("sentinel_tilt") == "1";
            return isInTiltMode ? "it is in TILT mode for 30 s, because it was paused or its clock jumped" : null;
        }
        catch (RedisServerException e)
        {
            return e.Message;
        }
    }

    private static bool IsDown(NodeFields node)
        => node["flags"].Split(',').Any(flag => flag is "s_down" or "o_down" or "disconnected");

    private static SentinelReplicaView ParseReplica(NodeFields fields, TimeProvider clock)
    {
        // A former primary may be available again but not demoted yet. It does not replicate, so it cannot acknowledge
        // writes.
        var isReplica = fields.Find("role-reported") == "slave";
        var isLinked = fields.Find("master-link-status") == "ok";
        var ageMilliseconds = fields.FindNumber("info-refresh") ?? 0;

        return new SentinelReplicaView(
            fields["name"],
            IsInSync: isReplica && isLinked,
            IsOutOfSync: isReplica && !isLinked,
            AskedAt: clock.GetTimestamp() - (ageMilliseconds * clock.TimestampFrequency / 1000),
            IsExcluded: fields.FindNumber("slave-priority") == 0);
    }
}

/// <summary>One Sentinel's report about a replica.</summary>
/// <param name="Name">The address of the replica.</param>
/// <param name="IsInSync">true if the replica is connected to its primary.</param>
/// <param name="IsOutOfSync">
/// true if the replica is not connected to its primary. Both values are false if the node is not a replica.
/// </param>
/// <param name="AskedAt">
/// The time at which the Sentinel last queried the replica. It does so every 10 seconds, or every second while the
/// replica is not connected to its primary.
/// </param>
/// <param name="IsExcluded">
/// true if the replica has <c>replica-priority 0</c>, for example because it is about to be restarted. It is then never
/// promoted.
/// </param>
internal readonly record struct SentinelReplicaView(
    string Name,
    bool IsInSync,
    bool IsOutOfSync,
    long AskedAt,
    bool IsExcluded = false);
