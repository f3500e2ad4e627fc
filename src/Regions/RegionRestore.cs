using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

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
        RegionPermit active, IConnectionMultiplexer loaded, IProgress<RegionProgress>? progress, CancellationToken cancellationToken)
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
            var target = await ConnectAsync(primary.Link).ConfigureAwait(false);
            await using var targetScope = target.ConfigureAwait(false);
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
        var keyspace = (string)(await server.ExecuteAsync(cancellationToken, "INFO", "keyspace").ConfigureAwait(false))!;
        var databases = keyspace.Split("\r\n").Where(l => l.StartsWith("db", StringComparison.Ordinal)).ToList();
        if (databases.Find(d => !d.StartsWith("db0:", StringComparison.Ordinal)) is { } other)
        {
            return $"keys in {other.Split(':')[0]}";
        }
        if ((long)(await server.ExecuteAsync(cancellationToken, "DBSIZE").ConfigureAwait(false))! is var size and > MostWithoutData)
        {
            return $"{size} keys";
        }
        var cursor = "0";
        do
        {
            var scan = (object?[])(await server.ExecuteAsync(cancellationToken, "SCAN", cursor, "COUNT", MostWithoutData)
                .ConfigureAwait(false))!;
            cursor = (string)scan[0]!;
            foreach (var key in ((object?[])scan[1]!).Cast<string>()
                .Where(k => !IsOfRegions(k) && !LeaseKeys.IsFence(k) && !Bookkeeping().IsMatch(k)))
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
        while (cursor != "0");
        return null;
    }

    /// <summary>Matches the keys for the receipts of commits, recurring jobs, partition counts, and a group's handlers.</summary>
    [GeneratedRegex(@"^commit:\{[^{}]+\}:[0-9a-f]{32}$|^(index:)?recurring-job-[a-z]+:|:partitions$|\}:handler:[^:]+:[^:]+$")]
    private static partial Regex Bookkeeping();

    private static bool IsOfRegions(string key)
        => key == RegionPermit.Key || key.StartsWith(RegionPermit.Key + ":", StringComparison.Ordinal);

    private static Task<IReadOnlyList<object?>> MarkAsync(NodeLink primary, RegionPermit active, CancellationToken cancellationToken)
        => primary.PipelineAsync(cancellationToken, ["MULTI"],
            ["SET", RegionPermit.HandOverKey, active, "PX", (long)s_mark.TotalMilliseconds], ["DEL", RegionPermit.Key], ["EXEC"]);

    private async Task<ConnectionMultiplexer> ConnectAsync(NodeLink primary)
    {
        var options = region.Region.Connection.Clone();
        options.EndPoints.Clear();
        options.EndPoints.Add(region.Region.ReachedAt(primary.Node, fromOutside: false));
        options.ServiceName = null;
        options.Tunnel = null;
        options.SslClientAuthenticationOptions = NodeTls.Following(region.Region.Connection, () => primary.Node);
        options.AsyncTimeout = (int)s_mark.TotalMilliseconds;
        options.AbortOnConnectFail = true;
        return await ConnectionAttempt.ConnectAsync(options).ConfigureAwait(false);
    }

    private static async Task<long> CopyAsync(IConnectionMultiplexer loaded, ConnectionMultiplexer target, NodeLink primary,
        RegionPermit active, IProgress<RegionProgress>? progress)
    {
        var server = loaded.GetServers().Single();
        var functions = await server.ExecuteAsync("FUNCTION", "LIST").ConfigureAwait(false);
        if (functions.Length > 0)
        {
            await target.GetDatabase().ExecuteAsync(
                "FUNCTION", "RESTORE", await server.ExecuteAsync("FUNCTION", "DUMP").ConfigureAwait(false)).ConfigureAwait(false);
        }
        var written = 0L;
        var unacknowledged = 0L;
        var numbers = ((string)(await server.ExecuteAsync("INFO", "keyspace").ConfigureAwait(false))!).Split("\r\n")
            .Where(l => l.StartsWith("db", StringComparison.Ordinal))
            .Select(l => int.Parse(l.Split(':')[0][2..], CultureInfo.InvariantCulture)).ToList();
        var total = 0L;
        foreach (var number in numbers)
        {
            total += await server.DatabaseSizeAsync(number).ConfigureAwait(false);
        }
        foreach (var number in numbers)
        {
            var (from, to) = (loaded.GetDatabase(number), target.GetDatabase(number));
            await foreach (var page in server.KeysAsync(number, pageSize: Page).Chunk(Page).ConfigureAwait(false))
            {
                // SCAN may return a key twice.
                var keys = page.Distinct().Where(k => !IsOfRegions((string)k!)).ToArray();
                var sizes = await Task.WhenAll(keys.Select(k => CopyAsync(from, to, k))).ConfigureAwait(false);
                written += sizes.Count(s => s > 0);
                unacknowledged += sizes.Sum();
                await MarkAsync(primary, active, CancellationToken.None).ConfigureAwait(false);
                if (unacknowledged > MostUnacknowledged)
                {
                    await AcknowledgedAsync(target).ConfigureAwait(false);
                    unacknowledged = 0;
                }
                progress?.Report(new RegionProgress(written, total));
            }
        }
        return written;
    }

    /// <returns>The size of the value in bytes; 0 if the key has expired.</returns>
    private static async Task<long> CopyAsync(IDatabase from, IDatabase to, RedisKey key)
    {
        // Reads the expiry time first. Otherwise, a key that expires between the two commands would be copied without an expiry time.
        var end = from.ExecuteAsync("PEXPIRETIME", key);
        var value = (byte[]?)await from.ExecuteAsync("DUMP", key).ConfigureAwait(false);
        if (value is null)
        {
            return 0;
        }
        var milliseconds = Math.Max(0, (long)await end.ConfigureAwait(false));
        // REPLACE can only overwrite keys that idle services created, because the region was otherwise empty.
        await to.ExecuteAsync("RESTORE", key, milliseconds, value, "ABSTTL", "REPLACE").ConfigureAwait(false);
        return value.Length;
    }

    /// <summary>Waits up to 20 s for all replicas to acknowledge the writes. Returns the number of replicas that did.</summary>
    private static async Task<int> AcknowledgedAsync(ConnectionMultiplexer target)
    {
        var server = target.GetServers().Single();
        var followers = (await server.InfoAsync("replication")
            .ConfigureAwait(false)).SelectMany(g => g).FirstOrDefault(p => p.Key == "connected_slaves").Value;
        return (int)await target.GetDatabase().ExecuteAsync("WAIT", followers ?? "0", (long)s_replicas.TotalMilliseconds)
            .ConfigureAwait(false);
    }
}
