using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Globalization;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reports commits that Redis has acknowledged to this instance as durable, but no longer has. Safe for concurrent use.</summary>
/// <remarks>
/// Each commit stores a growing sequence number in a key, its receipt. If a primary has a lower number than it once acknowledged, it
/// has lost that commit. <see cref="SharedWait"/> compares the numbers on each new connection, before a commit can overwrite them.
/// </remarks>
/// <param name="deployment">The deployment.</param>
/// <param name="serviceKey">The key of an additional deployment, for the metric; null for the first deployment.</param>
/// <param name="clock">The clock.</param>
/// <param name="logger">The logger.</param>
internal sealed class ReceiptAudit(RedisDeployment deployment, string? serviceKey, TimeProvider clock, ILogger<ReceiptAudit> logger)
{
    /// <summary>The minimum time for which Redis keeps a receipt.</summary>
    public static readonly TimeSpan ReceiptLifetime = TimeSpan.FromHours(1);

    // The clock of a new primary can be ahead, so it may expire a receipt early.
    private static readonly TimeSpan s_maxAge = ReceiptLifetime - TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_reportPeriod = TimeSpan.FromHours(1);

    private static readonly Counter<long> s_lost = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.commits.lost",
        "{commit}",
        "Minimum number of commits that Redis acknowledged to this process as durable, and then lost.");

    private readonly TagList _tags = serviceKey is null ? default : new TagList { { "redis.deployment", serviceKey } };
    private readonly ConcurrentDictionary<RedisKey, Receipt> _receipts = new();
    private volatile Loss? _lastLoss;

    /// <summary>Gets the finding about a loss that was found in the last hour; null if there is none.</summary>
    public Finding? Finding
    {
        get
        {
            if (_lastLoss is not { } loss || clock.GetUtcNow() - loss.FoundAt >= s_reportPeriod)
            {
                return null;
            }

            var text = $"{loss.Node} has lost acknowledged commits. This instance noticed it at {loss.FoundAt:u}.";
            return new Finding(FindingSeverity.Failure, "Lost commits", "lost-commits", text)
            {
                Runbook = "lost-commits",
                View = "servers",
            };
        }
    }

    /// <summary>Remembers that Redis has just acknowledged a receipt as durable.</summary>
    public void Remember(RedisKey key, long sequence) => _receipts[key] = new Receipt(key, sequence, clock.GetUtcNow());

    public bool HasReceiptsOn(RedisPrimary primary) => ReceiptsOn(primary).Any();

    /// <summary>Compares the remembered receipts with those of a primary, and reports each loss once.</summary>
    /// <returns>false if the comparison must be repeated, because the server does not serve as a primary yet.</returns>
    /// <exception cref="RedisException">The server is unavailable.</exception>
    public async Task<bool> TryCompareAsync(RedisPrimary primary, DedicatedConnection connection)
    {
        // An alert can only see an increase if the metric existed before.
        s_lost.Add(0, _tags);

        var receipts = ReceiptsOn(primary).ToList();
        bool[] isMissing;
        try
        {
            isMissing = await Task.WhenAll(receipts.Select(receipt => IsMissingAsync(receipt, connection))).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.Kind == RedisErrorKind.ClusterDown)
        {
            return false;
        }

        var lost = receipts.Where((_, index) => isMissing[index]).ToList();
        if (lost.Count == 0)
        {
            return true;
        }

        // A former primary can return as an empty replica. A cluster needs no such check, because its replicas redirect reads.
        if (await connection.TryReadReplicationAsync().ConfigureAwait(false) is { IsPrimary: false })
        {
            return false;
        }

        lost.ForEach(Forget);
        Report(EndPointCollection.ToString(connection.Node), lost);
        return true;
    }

    private static async Task<bool> IsMissingAsync(Receipt receipt, DedicatedConnection connection)
    {
        try
        {
            var stored = (string?)await connection.Database.StringGetAsync(receipt.Key, CommandFlags.NoRedirect).ConfigureAwait(false);
            var exists = long.TryParse(stored?.Split(':')[0], CultureInfo.InvariantCulture, out var sequence);
            return !exists || sequence < receipt.Sequence;
        }
        catch (RedisServerException e) when (IsAboutOneKey(e))
        {
            // This must not stop the writes to other keys.
            return false;
        }
    }

    private static bool IsAboutOneKey(RedisServerException error)
    {
        var hasMoved = RedisFailure.IsOnOtherNode(error) && error.Kind != RedisErrorKind.ClusterDown;
        return hasMoved || RedisFailure.Of(error) == RedisFailureKind.Final;
    }

    private IEnumerable<Receipt> ReceiptsOn(RedisPrimary primary)
    {
        foreach (var (key, receipt) in _receipts)
        {
            // Like the expiry in Redis, the wall clock also counts the time in which this machine was suspended.
            if (clock.GetUtcNow() - receipt.AcknowledgedAt >= s_maxAge)
            {
                Forget(receipt);
            }
            else if (deployment.PrimaryOf(key) == primary)
            {
                yield return receipt;
            }
        }
    }

    private void Forget(Receipt receipt) => _receipts.TryRemove(KeyValuePair.Create(receipt.Key, receipt));

    private void Report(string node, List<Receipt> lost)
    {
        s_lost.Add(lost.Count, _tags);
        logger.LogError(
            "{Primary} has lost commits that Redis acknowledged to this instance: at least {Count}, the latest from {AcknowledgedAt:u}. "
            + "See docs/guides/runbooks.md, section 'Lost commits'.",
            node,
            lost.Count,
            lost.Max(receipt => receipt.AcknowledgedAt));
        _lastLoss = new Loss(node, clock.GetUtcNow());
    }

    private readonly record struct Receipt(RedisKey Key, long Sequence, DateTimeOffset AcknowledgedAt);

    private sealed record Loss(string Node, DateTimeOffset FoundAt);
}
