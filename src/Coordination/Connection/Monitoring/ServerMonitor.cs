using System.Diagnostics;
using System.Globalization;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Reads the state of the primaries, their replicas and the Sentinels every five seconds. Records metrics, and logs changes.
/// </summary>
/// <param name="deployment">The deployment.</param>
/// <param name="readings">The collection that receives the state of each primary.</param>
/// <param name="examiner">Completes and judges each reading.</param>
/// <param name="durability">The default durability, which must learn of each replica.</param>
/// <param name="clock">The clock.</param>
/// <param name="logger">The logger.</param>
/// <param name="key">
/// The service key of an additional deployment, which is added to its metrics as a tag; null for the first deployment.
/// </param>
internal sealed class ServerMonitor(
    RedisDeployment deployment,
    ServerReadings readings,
    ServerExaminer examiner,
    DefaultDurability durability,
    TimeProvider clock,
    ILogger<ServerMonitor> logger,
    string? key = null)
    : BackgroundService
{
    private readonly TagList _tags = key is null ? default : new TagList { { "redis.deployment", key } };
    private bool? _quorum;
    private bool _isDenied;

    /// <summary>Gets or sets the time between two readings. Tests shorten it before the host starts.</summary>
    public TimeSpan Interval { get; set; } = TimeSpan.FromSeconds(5);

    private bool IsSettled => deployment.Guard?.IsSettled ?? true;

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
        // The connection already logs that Redis is unavailable.
        => Loop.EveryAsync(
            Interval,
            clock,
            () => RefreshAsync(stoppingToken),
            e => logger.LogDebug(e, "Could not read the state of the servers. This will be retried."),
            stoppingToken,
            startNow: true);

    /// <summary>Reads the state of each primary once.</summary>
    internal async Task RefreshAsync(CancellationToken cancellationToken)
    {
        await Task.WhenAny(deployment.WaitUntilStartedAsync(cancellationToken).AsTask()).ConfigureAwait(false);
        var primaries = deployment.Primaries;
        foreach (var emptiedShard in readings.Keys.Except(primaries.Select(primary => primary.Index)))
        {
            readings.TryRemove(emptiedShard, out _);
        }

        foreach (var primary in primaries)
        {
            TagList tags = deployment.IsCluster ? [.. _tags, new("redis.shard", primary.Index + 1)] : _tags;
            var before = readings.GetValueOrDefault(primary.Index);
            var reading = await ReadAsync(primary, before, tags, cancellationToken).ConfigureAwait(false);
            LogChanges(reading, before);
            readings[primary.Index] = reading;
            ServerMetrics.Record(reading, tags);
            if (await ReadReportedNumberAsync("redis:backup").ConfigureAwait(false) is { } backup)
            {
                ServerMetrics.BackupAge.Record(clock.GetUtcNow().ToUnixTimeSeconds() - backup, tags);
            }

            if (primary.Follower is { Primary: not null } follower && IsSettled)
            {
                CheckQuorum(follower);
            }

            await durability.NoteReplicasAsync(primary, reading.Replication.InSync, reading.RunId)
                .WaitAsync(cancellationToken)
                .ConfigureAwait(false);
        }
    }

    private async Task<ServerReading> ReadAsync(
        RedisPrimary primary,
        ServerReading? before,
        TagList tags,
        CancellationToken cancellationToken)
    {
        var query = primary.InfoAsync("default", cancellationToken);
        await ((Task)query).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!query.IsCanceled && !deployment.IsStandby)
        {
            // An error reply, for example NOPERM, also proves that the primary is available.
            ServerMetrics.Available.Record(query.Exception?.InnerException is null or RedisServerException ? 1 : 0, tags);
        }

        var (node, info) = await query.ConfigureAwait(false);
        var reading = new ServerReading(node, NodeFields.OfInfo(info), before, clock.GetUtcNow());
        if (await ReadReportedNumberAsync("redis:disk").ConfigureAwait(false) is { } freeDisk)
        {
            reading = reading with { FreeDisk = freeDisk };
        }

        return await examiner.CompleteAsync(reading, before, primary, cancellationToken).ConfigureAwait(false);
    }

    private async Task LogReplicasAsync(string primary, int former, int replicas)
    {
        var isFault = replicas < former && await RegionGrace.StaysSettledAsync(deployment).ConfigureAwait(false);
        logger.Log(
            isFault ? LogLevel.Warning : LogLevel.Information,
            "The number of replicas in sync has changed from {Before} to {Replicas}. The primary is {Primary}.",
            former,
            replicas,
            primary);
    }

    private void LogChanges(ServerReading reading, ServerReading? before)
    {
        var replicas = reading.Replication.InSync.Count;
        if (before?.Replication.InSync.Count is { } former && former != replicas)
        {
            _ = LogReplicasAsync(reading.Node, former, replicas);
        }

        if (!reading.HasWait && before?.HasWait != false)
        {
            logger.LogWarning("The server does not offer the command WAIT. Writes cannot wait for a replica, so a failover can lose them.");
        }

        // The release check logs the problems that exist at the start.
        if (before is not null)
        {
            LogNewRefusals(reading, before);
        }
    }

    private void LogNewRefusals(ServerReading reading, ServerReading before)
    {
        var known = examiner.FindRefusals(before).Select(finding => finding.Key);
        foreach (var finding in examiner.FindRefusals(reading).ExceptBy(known, finding => finding.Key))
        {
            var level = finding.Severity == FindingSeverity.Failure ? LogLevel.Error : LogLevel.Warning;
            logger.Log(level, "{Problem}", finding.ToString());
        }
    }

    /// <summary>
    /// Returns the number at the start of a key's value; null if there is none. Scripts beside the servers report in such keys what
    /// <c>INFO</c> does not contain.
    /// </summary>
    private async Task<long?> ReadReportedNumberAsync(string name)
    {
        if (_isDenied || deployment.IsCluster)
        {
            return null;
        }

        try
        {
            var value = (string?)await deployment.Database.StringGetAsync(name).ConfigureAwait(false);
            return long.TryParse(value?.Split(' ')[0], CultureInfo.InvariantCulture, out var number) ? number : null;
        }
        catch (RedisServerException e)
        {
            // The keys are optional. Further attempts without permission would only fill the server's ACL log.
            _isDenied = PermissionDenied.Is(e);
            return null;
        }
    }

    private void CheckQuorum(SentinelFollower follower)
    {
        ServerMetrics.Sentinels.Record(follower.ReachableSentinels, _tags);
        var quorum = follower.HasQuorum() == true;
        ServerMetrics.Quorum.Record(quorum ? 1 : 0, _tags);
        if (!quorum && _quorum != false)
        {
            _ = LogMissingQuorumAsync();
        }
        else if (quorum && _quorum == false)
        {
            logger.LogInformation("The Sentinels can start a failover again.");
        }

        _quorum = quorum;
    }

    private async Task LogMissingQuorumAsync()
    {
        if (await RegionGrace.StaysSettledAsync(deployment).ConfigureAwait(false))
        {
            logger.LogWarning(
                "No Sentinel can start a failover. "
                + "Each one is unavailable, lacks a quorum or is in TILT mode, or all replicas have priority 0.");
        }
    }
}
