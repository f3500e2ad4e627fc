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
/// <param name="Replicas">All servers except the primary, including any that the Sentinel considers down.</param>
/// <param name="Others">All other Sentinels that this one knows, including any that it considers down.</param>
/// <param name="At">The time at which this instance requested the report, as a timestamp of the clock.</param>
internal sealed record SentinelView(
    string Id,
    EndPoint Primary,
    long Epoch,
    string Flags,
    int Quorum,
    IReadOnlyList<ReportedReplica> Replicas,
    IReadOnlyList<(string Id, EndPoint Node)> Others,
    long At)
{
    /// <summary>
    /// Gets all replicas and other Sentinels with their flags, including those that the Sentinel considers down.
    /// </summary>
    public IReadOnlyList<(EndPoint? Node, string Flags)> Listed { get; init; } = [];

    /// <summary>Gets the address of the Sentinel that sent the report.</summary>
    public string Reporter { get; init; } = "";

    /// <summary>Gets the time after which the Sentinel considers an unresponsive primary down.</summary>
    public TimeSpan DownAfter { get; init; }

    /// <summary>Gets the time limit of a failover. After a failed vote, the Sentinel waits twice this long.</summary>
    public TimeSpan FailoverTimeout { get; init; }

    /// <summary>
    /// Gets the time since the primary last answered the Sentinel; null if the Sentinel considers the primary down, or
    /// is about to replace it.
    /// </summary>
    public TimeSpan? SinceReply { get; init; }

    /// <summary>Gets the servers that answer the Sentinel as replicas.</summary>
    public IEnumerable<ReportedReplica> RunningReplicas
        => Replicas.Where(replica => replica.State == ReplicaState.Running);

    /// <summary>Gets the number of Sentinels that a failover needs, among those that this one knows.</summary>
    public int Majority => Math.Max(((Others.Count + 1) / 2) + 1, Quorum);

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
        var at = clock.GetTimestamp();
        var replies = await sentinel.PipelineAsync(
            cancellationToken,
            ["SENTINEL", "MYID"],
            ["SENTINEL", "MASTER", service],
            ["SENTINEL", "REPLICAS", service],
            ["SENTINEL", "SENTINELS", service],
            ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", service]).ConfigureAwait(false);
        return Of(replies, at) with { Obstacle = obstacle, Reporter = sentinel.Name };
    }

    /// <summary>
    /// Returns true if a Sentinel's error means that it does not monitor the primary, as in a standby region.
    /// </summary>
    public static bool MonitorsNothing(RedisServerException error)
        => error.Message.Contains("No such master", StringComparison.Ordinal);

    /// <summary>Parses the replies that <see cref="ReadAsync"/> receives.</summary>
    /// <exception cref="IOException">A reply has another format, or lacks a field.</exception>
    public static SentinelView Of(IReadOnlyList<object?> replies, long at)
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

        // Until its failover has ended, a Sentinel lists the promoted server as a replica, and the former primary as
        // the primary.
        var servers = replicas.Prepend(master).Where(server => server.Address is not null).ToList();
        var current = servers.Find(server => primary.Equals(server.Address)) ?? master;
        var otherServers = servers.Where(server => server != current).Select(ParseReplica);
        var otherSentinels = others
            .Where(other => other.Address is not null)
            .Select(other => (other["runid"], other.Address!));

        return new SentinelView(
            id,
            primary,
            master.Number("config-epoch"),
            master["flags"],
            (int)master.Number("quorum"),
            [.. otherServers],
            [.. otherSentinels],
            at)
        {
            SinceReply = TimeSinceReplyOf(current),
            Listed = [.. replicas.Concat(others).Select(node => (node.Address, node["flags"]))],
            DownAfter = TimeSpan.FromMilliseconds((int)master.Number("down-after-milliseconds")),
            FailoverTimeout = TimeSpan.FromMilliseconds((int)(master.FindNumber("failover-timeout") ?? 0)),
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

    private static TimeSpan? TimeSinceReplyOf(NodeFields primary)
    {
        if (primary.HasFlag("s_down") || primary.HasFlag("failover_in_progress"))
        {
            return null;
        }

        return TimeSpan.FromMilliseconds((uint)primary.Number("last-ok-ping-reply"));
    }

    private static ReportedReplica ParseReplica(NodeFields server)
    {
        var priority = server.FindNumber("slave-priority") ?? ReportedReplica.DefaultPriority;
        var offset = server.FindNumber("slave-repl-offset") ?? 0;
        return new ReportedReplica(server.Address!, StateOf(server), priority, offset);
    }

    private static ReplicaState StateOf(NodeFields server)
    {
        if (server.HasFlag("s_down"))
        {
            return ReplicaState.Down;
        }

        // After each failover, a Sentinel forgets which primary each server replicates from.
        if (server.Find("master-host") is null or "?")
        {
            return ReplicaState.Unseen;
        }

        return server.Find("role-reported") == "slave" ? ReplicaState.Running : ReplicaState.Promoted;
    }
}
