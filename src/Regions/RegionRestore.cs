using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Copies the keys of a backup from a temporary server to the active region, with <c>DUMP</c> and <c>RESTORE</c>. The region must be empty.
/// The region's replicas and the standby receive the keys as normal writes, so no server restarts or changes its role.
/// </summary>
/// <remarks>
/// Services cannot write during the restore. This class deletes the write permit and sets <see cref="RegionPermit.HandOverKey"/>, which
/// prevents the agent from granting a new one. If this process dies, that key expires.
/// </remarks>
internal sealed partial class RegionRestore(RegionServers region, RegionServers other, ILogger logger)
{
    private const int Page = 500;
    private const int MostWithoutData = 1000;

    // The maximum number of unacknowledged bytes. Redis disconnects a replica whose output buffer exceeds its limit.
    private const long MostUnacknowledged = 16 << 20;

    private static readonly TimeSpan s_mark = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_shortest = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_replicas = TimeSpan.FromSeconds(20);

    /// <param name="active">The active region's write permit.</param>
    /// <param name="loaded">A connection to the server that has loaded the backup.</param>
    /// <param name="progress">Receives the number of keys restored so far; null for no reports.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Cancellation has no effect once the first key was written.
    /// </param>
    public async Task<RegionRestoreResult> RunAsync(
        RegionPermit active, NodeLink loaded, IProgress<RegionProgress>? progress, CancellationToken cancellationToken)
    {
        var primary = await region.FindPrimaryAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException($"The primary of region '{region.Region.Name}' cannot be reached.");
        var began = Stopwatch.GetTimestamp();
        var (isMarked, isWritten) = (false, false);
        try
        {
            await RequireEmptyAsync(cancellationToken).ConfigureAwait(false);
            isMarked = true;
            await MarkAsync(primary.Link, active, cancellationToken).ConfigureAwait(false);
            // A service may have written data before the permit was deleted.
            await RequireEmptyAsync(cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            var target = primary.Link.Copy(s_mark);
            await using var targetScope = target.ConfigureAwait(false);
            // The link connects with its first command. If that fails, nothing was written.
            await target.ExecuteAsync(cancellationToken, "PING").ConfigureAwait(false);
            isWritten = true;
            var keys = await CopyAsync(loaded, target, primary.Link, active, progress).ConfigureAwait(false);
            var replicas = await AcknowledgedAsync(target).ConfigureAwait(false);
            logger.LogInformation("Restored {Keys} keys into region {Region}. {Replicas} replicas have acknowledged them.", keys,
                region.Region.Name, replicas);
            return new RegionRestoreResult(region.Region.Name, active.Epoch, keys, replicas,
                Stopwatch.GetElapsedTime(began));
        }
        catch (Exception e) when (RegionPromotion.IsAway(e, CancellationToken.None))
        {
            throw new RegionException(isWritten
                ? $"Only a part of the backup was restored. Empty both regions before the next attempt. {e.Message}"
                : $"A Redis node failed during the operation: {e.Message}", isWritten, e);
        }
        finally
        {
            if (isMarked)
            {
                // The agent then grants a new permit at its next check.
                await primary.Link.TryAsync(CancellationToken.None, ["DEL", RegionPermit.HandOverKey]).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Throws an exception if a server in either region has data, because the restore could overwrite it. Ignores keys that idle services
    /// create: consumer groups on empty streams, keys that expire within a minute, fencing tokens, and <see cref="Bookkeeping"/>.
    /// Overwriting a fencing token does no harm, because new tokens are always higher.
    /// </summary>
    private async Task RequireEmptyAsync(CancellationToken cancellationToken)
    {
        var servers = await region.LookAsync(cancellationToken).ConfigureAwait(false);
        foreach (var server in servers.Concat(await other.LookAsync(cancellationToken).ConfigureAwait(false)))
        {
            if (await DataOfAsync(server.Link, cancellationToken).ConfigureAwait(false) is { } data)
            {
                throw new RegionException($"{server.Link.Name} has data ({data}). A backup can only be restored into empty regions.");
            }
        }
    }

    /// <summary>Describes the data that the server has; returns null if the server is empty.</summary>
    private static async Task<string?> DataOfAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var databases = await DatabasesAsync(server, cancellationToken).ConfigureAwait(false);
        if (databases.Find(d => d.Number != "0" || d.Keys > MostWithoutData) is { Keys: > 0 } full)
        {
            return $"{full.Keys} keys in db{full.Number}";
        }
        await foreach (var page in ScanAsync(server, cancellationToken).ConfigureAwait(false))
        {
            foreach (var key in page.Where(k => !LeaseKeys.IsFence(k) && !Bookkeeping().IsMatch(k)))
            {
                var (type, left) = await server.PipelineAsync(cancellationToken, ["TYPE", key], ["PTTL", key]).ConfigureAwait(false)
                    is [string kind, long milliseconds] ? (kind, milliseconds) : ("none", 0);
                if (type == "none" || (left >= 0 && left <= s_shortest.TotalMilliseconds))
                {
                    continue;
                }
                // XINFO returns alternating names and values. The last generated ID is 0-0 if the stream has never had an entry.
                if (type != "stream" || (object?[])(await server.ExecuteAsync(cancellationToken, "XINFO", "STREAM", key)
                    .ConfigureAwait(false))! is var info
                    && info[Array.IndexOf(info, "last-generated-id") + 1] as string != "0-0")
                {
                    return $"the key '{key}'";
                }
            }
        }
        return null;
    }

    /// <summary>Returns the databases that have keys.</summary>
    private static async Task<List<(string Number, long Keys)>> DatabasesAsync(NodeLink server, CancellationToken cancellationToken)
        => [.. Database().Matches((string)(await server.ExecuteAsync(cancellationToken, "INFO", "keyspace").ConfigureAwait(false))!)
            .Select(line => (line.Groups[1].Value, long.Parse(line.Groups[2].Value, CultureInfo.InvariantCulture)))];

    /// <summary>Returns the application's keys in the selected database, page by page.</summary>
    private static async IAsyncEnumerable<List<string>> ScanAsync(NodeLink server, [EnumeratorCancellation] CancellationToken token)
    {
        var cursor = "0";
        do
        {
            var scan = (object?[])(await server.ExecuteAsync(token, "SCAN", cursor, "COUNT", Page).ConfigureAwait(false))!;
            cursor = (string)scan[0]!;
            yield return [.. ((object?[])scan[1]!).Cast<string>().Distinct().Where(key => !IsOfRegions(key))];
        }
        while (cursor != "0");
    }

    [GeneratedRegex(@"^db(\d+):keys=(\d+)", RegexOptions.Multiline)]
    private static partial Regex Database();

    /// <summary>Matches the keys for the receipts of commits, recurring jobs, partition counts, and a group's handlers.</summary>
    [GeneratedRegex(@"^commit:\{[^{}]+\}:[0-9a-f]{32}$|^(index:)?recurring-job-[a-z]+:|:partitions$|\}:handler:[^:]+:[^:]+$")]
    private static partial Regex Bookkeeping();

    private static bool IsOfRegions(string key)
        => key == RegionPermit.Key || key.StartsWith(RegionPermit.Key + ":", StringComparison.Ordinal);

    private static Task<IReadOnlyList<object?>> MarkAsync(NodeLink primary, RegionPermit active, CancellationToken cancellationToken)
        => primary.PipelineAsync(cancellationToken, ["MULTI"],
            ["SET", RegionPermit.HandOverKey, active, "PX", (long)s_mark.TotalMilliseconds], ["DEL", RegionPermit.Key], ["EXEC"]);

    /// <returns>The number of keys that were written.</returns>
    private static async Task<long> CopyAsync(
        NodeLink loaded, NodeLink target, NodeLink primary, RegionPermit active, IProgress<RegionProgress>? progress)
    {
        var none = CancellationToken.None;
        if (await loaded.PipelineAsync(none, ["FUNCTION", "LIST"], ["FUNCTION", "DUMP"]).ConfigureAwait(false)
            is [object?[] { Length: > 0 }, string functions])
        {
            await target.ExecuteAsync(none, "FUNCTION", "RESTORE", functions).ConfigureAwait(false);
        }
        var (written, unacknowledged) = (0L, 0L);
        var databases = await DatabasesAsync(loaded, none).ConfigureAwait(false);
        foreach (var (number, _) in databases)
        {
            await loaded.ExecuteAsync(none, "SELECT", number).ConfigureAwait(false);
            await target.ExecuteAsync(none, "SELECT", number).ConfigureAwait(false);
            await foreach (var keys in ScanAsync(loaded, none).ConfigureAwait(false))
            {
                // Reads the expiry times first. Otherwise, a key that expires in between would be copied without an expiry time.
                var ends = await loaded.PipelineAsync(none, [.. keys.Select(k => new object[] { "PEXPIRETIME", k })]).ConfigureAwait(false);
                var values = await loaded.PipelineAsync(none, [.. keys.Select(k => new object[] { "DUMP", k })]).ConfigureAwait(false);
                List<object[]> batch = [];
                foreach (var (key, end, value) in keys.Zip(ends, values).Where(copy => copy.Third is not null))
                {
                    // REPLACE can only overwrite keys that idle services created, because the region was otherwise empty.
                    batch.Add(["RESTORE", key, Math.Max(0, (long)end!), value!, "ABSTTL", "REPLACE"]);
                    (written, unacknowledged) = (written + 1, unacknowledged + ((string)value!).Length);
                    if (unacknowledged > MostUnacknowledged)
                    {
                        await target.PipelineAsync(none, [.. batch]).ConfigureAwait(false);
                        await MarkAsync(primary, active, none).ConfigureAwait(false);
                        await AcknowledgedAsync(target).ConfigureAwait(false);
                        (batch, unacknowledged) = ([], 0);
                    }
                }
                await target.PipelineAsync(none, [.. batch]).ConfigureAwait(false);
                await MarkAsync(primary, active, none).ConfigureAwait(false);
                progress?.Report(new RegionProgress(written, databases.Sum(d => d.Keys)));
            }
        }
        return written;
    }

    /// <summary>Waits up to 20 s for all replicas to acknowledge the writes. Returns the number of replicas that did.</summary>
    private static async Task<int> AcknowledgedAsync(NodeLink target)
    {
        var replicas = (await ReplicationInfo.ReadAsync(target, CancellationToken.None).ConfigureAwait(false)).Replicas.Count;
        return (int)(long)(await target.ExecuteAsync(CancellationToken.None, "WAIT", replicas, (long)s_replicas.TotalMilliseconds)
            .ConfigureAwait(false))!;
    }
}
