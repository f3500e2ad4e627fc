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
/// Services cannot write during the restore. This class deletes the write permit and sets
/// <see cref="WritePermit.RestoringKey"/>, which prevents the agent from granting a new one. Only a complete restore
/// deletes that key. Jobs and consumer groups then still wait for an operator; see <see cref="RestoreHold"/>.
/// </remarks>
internal sealed partial class RegionRestore(RegionServers region, RegionServers other, ILogger logger)
{
    private const int KeysPerPage = 500;
    private const int MaxKeysOfIdleServices = 1000;

    // The maximum number of unacknowledged bytes. Redis disconnects a replica whose output buffer exceeds its limit.
    private const long MaxUnacknowledgedBytes = 16 << 20;

    private static readonly TimeSpan s_copyTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_maxTtlOfIgnoredKeys = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_replicaTimeout = TimeSpan.FromSeconds(20);
    private static readonly string s_listRepeats = RedisScript.Read(typeof(RegionRestore), "list-repeats");
    private static readonly string s_mark = RedisScript.Read(typeof(RegionRestore), "mark-restore");

    // A consumer reads the state of its group every 5 s, and its last read of the stream may still be waiting.
    private static readonly TimeSpan s_consumersStopAfter = TimeSpan.FromSeconds(7);

    /// <param name="active">The active region's write permit.</param>
    /// <param name="loaded">A connection to the server that has loaded the backup.</param>
    /// <param name="progress">Receives the number of keys restored so far; null for no reports.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. Cancellation has no effect once the first key was written.
    /// </param>
    public async Task<RegionRestoreResult> RunAsync(
        WritePermit active,
        NodeLink loaded,
        IProgress<RegionProgress>? progress,
        CancellationToken cancellationToken)
    {
        var primary = await FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        var started = Stopwatch.GetTimestamp();
        var target = primary.Copy(s_copyTimeout);
        await using var targetScope = target.ConfigureAwait(false);
        var isChanged = false;
        try
        {
            var repeats = await loaded.ReadArrayAsync(cancellationToken, "EVAL", s_listRepeats, 0)
                .ConfigureAwait(false);
            var earlier = await target.ReadTextAsync(cancellationToken, "GET", WritePermit.RestoringKey)
                .ConfigureAwait(false);
            if (earlier is null)
            {
                await RequireEmptyAsync(cancellationToken).ConfigureAwait(false);
            }

            isChanged = true;
            var prepared = earlier is null ? CloseAsync(target, cancellationToken) : StartOverAsync(target, earlier);
            await prepared.ConfigureAwait(false);
            var keys = await CopyAsync(loaded, target, progress).ConfigureAwait(false);
            var replicas = await WaitForReplicasAsync(target).ConfigureAwait(false);

            // This command follows the data on the same connection, so no server opens without all the data.
            await target.PipelineAsync(CancellationToken.None, ["SELECT", 0], ["DEL", WritePermit.RestoringKey])
                .ConfigureAwait(false);
            logger.LogInformation(
                "Restored {Keys} keys into region {Region}. {Replicas} replicas have acknowledged them.",
                keys,
                region.Name,
                replicas);
            var duration = Stopwatch.GetElapsedTime(started);
            return new(region.Name, active.Epoch, keys, replicas, duration, [.. repeats.Cast<string>()]);
        }
        catch (Exception e) when (e.IsNodeFailure(CancellationToken.None))
        {
            var message = isChanged
                ? "Only a part of the backup was restored. Services cannot write until you repeat the restore."
                : "A Redis node failed during the operation:";
            throw new RegionException($"{message} {e.Message}", isChanged, e);
        }
    }

    /// <summary>Lets jobs and consumer groups run after a restore. Returns false if they were not waiting.</summary>
    public async Task<bool> ResumeAsync(CancellationToken cancellationToken)
    {
        var primary = await FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (await ExistsAsync(primary, WritePermit.RestoringKey).ConfigureAwait(false))
            {
                throw new RegionException($"Region '{region.Name}' has only a part of a backup. Repeat the restore.");
            }

            return await primary.ExecuteAsync(cancellationToken, "DEL", RestoreHold.Key).ConfigureAwait(false) is 1L;
        }
        catch (Exception e) when (e.IsNodeFailure(cancellationToken))
        {
            throw new RegionException($"{primary.Name} failed. Repeat the command. {e.Message}", isChanged: true, e);
        }
    }

    private async Task<NodeLink> FindPrimaryAsync(CancellationToken cancellationToken)
    {
        var primary = await region.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        return primary?.Link ?? throw new RegionException($"The primary of region '{region.Name}' cannot be reached.");
    }

    private static async Task<bool> ExistsAsync(NodeLink server, string key)
        => await server.ExecuteAsync(CancellationToken.None, "EXISTS", key).ConfigureAwait(false) is 1L;

    /// <summary>Stops the consumers and then all writes. Undoes this if the region is no longer empty.</summary>
    private async Task CloseAsync(NodeLink target, CancellationToken cancellationToken)
    {
        var none = CancellationToken.None;
        var id = await ReadIdAsync(target).ConfigureAwait(false);
        try
        {
            await target.ExecuteAsync(none, "SET", RestoreHold.Key, id, "NX").ConfigureAwait(false);
            if (await ExistsAsync(target, UserKeys.Reporters).ConfigureAwait(false))
            {
                // Consumers do not read the key in a closed region.
                await Task.Delay(s_consumersStopAfter, cancellationToken).ConfigureAwait(false);
            }

            // Checks before the region is marked, because a repeated restore deletes the data of a marked region.
            await RequireEmptyAsync(cancellationToken).ConfigureAwait(false);
            await MarkAsync(target, "take", id, seen: "").ConfigureAwait(false);

            // A service may have written data before the permit was deleted.
            await RequireEmptyAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is RegionException or OperationCanceledException)
        {
            await MarkAsync(target, "release", id, seen: "").ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Returns 'RUN-ID CLIENT-ID', which identifies this restore, and lets a later one end it.</summary>
    private static async Task<string> ReadIdAsync(NodeLink target)
    {
        var replies = await target.PipelineAsync(CancellationToken.None, ["INFO", "server"], ["CLIENT", "ID"])
            .ConfigureAwait(false);
        return $"{NodeFields.OfInfo((string)replies[0]!)["run_id"]} {replies[1]}";
    }

    private static async Task MarkAsync(NodeLink target, string action, string id, string seen)
    {
        object[] keys = [WritePermit.RestoringKey, RestoreHold.Key, WritePermit.Key];
        object[] command = ["EVAL", s_mark, keys.Length, .. keys, action, id, seen];
        var result = await target.ExecuteAsync(CancellationToken.None, command).ConfigureAwait(false);
        if (result is not 1L)
        {
            throw new RegionException("Another restore has started or finished in the meantime, so this one has stopped.");
        }
    }

    /// <summary>Ends an earlier restore and deletes its keys, which may be from another backup.</summary>
    private static async Task StartOverAsync(NodeLink target, string earlier)
    {
        var none = CancellationToken.None;
        var id = await ReadIdAsync(target).ConfigureAwait(false);

        // If the earlier restore has only stalled, it would overwrite newer data after the region has opened. After a
        // failover or a restart, its client ID may belong to another client.
        if (earlier.Split(' ') is [var runId, var client] && id.StartsWith(runId, StringComparison.Ordinal))
        {
            await target.ExecuteAsync(none, "CLIENT", "KILL", "ID", client).ConfigureAwait(false);
        }

        await MarkAsync(target, "take", id, earlier).ConfigureAwait(false);
        foreach (var (number, _) in await ReadDatabasesAsync(target, none).ConfigureAwait(false))
        {
            await target.ExecuteAsync(none, "SELECT", number).ConfigureAwait(false);
            await foreach (var keys in ScanAsync(target, none).ConfigureAwait(false))
            {
                await target.PipelineAsync(none, [.. keys.Select(key => new object[] { "UNLINK", key })])
                    .ConfigureAwait(false);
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
        var servers = await region.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var otherServers = await other.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        foreach (var server in servers.Concat(otherServers))
        {
            if (await FindDataAsync(server.Link, cancellationToken).ConfigureAwait(false) is { } data)
            {
                throw new RegionException(
                    $"{server.Link.Name} has data ({data}). A backup can only be restored into empty regions.");
            }
        }
    }

    /// <summary>Describes the data that the server has; returns null if the server is empty.</summary>
    private static async Task<string?> FindDataAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var databases = await ReadDatabasesAsync(server, cancellationToken).ConfigureAwait(false);
        if (databases.Find(d => d.Number != "0" || d.Keys > MaxKeysOfIdleServices) is { Keys: > 0 } full)
        {
            return $"{full.Keys} keys in db{full.Number}";
        }

        await foreach (var page in ScanAsync(server, cancellationToken).ConfigureAwait(false))
        {
            foreach (var key in page.Where(k => !LeaseKeys.IsFence(k) && !Bookkeeping().IsMatch(k)))
            {
                if (await HasDataAsync(server, key, cancellationToken).ConfigureAwait(false))
                {
                    return $"the key '{key}'";
                }
            }
        }

        return null;
    }

    private static async Task<bool> HasDataAsync(NodeLink server, string key, CancellationToken cancellationToken)
    {
        var replies = await server.PipelineAsync(cancellationToken, ["TYPE", key], ["PTTL", key]).ConfigureAwait(false);
        if (replies is not [string type and not "none", long ttl])
        {
            return false;
        }

        if (ttl >= 0 && ttl <= s_maxTtlOfIgnoredKeys.TotalMilliseconds)
        {
            return false;
        }

        if (type != "stream")
        {
            return true;
        }

        // XINFO returns alternating names and values. The last generated ID is 0-0 if the stream has never had an entry.
        var info = await server.ReadArrayAsync(cancellationToken, "XINFO", "STREAM", key).ConfigureAwait(false);
        return info[Array.IndexOf(info, "last-generated-id") + 1] is not "0-0";
    }

    /// <summary>Returns the databases that have keys.</summary>
    private static async Task<List<(string Number, long Keys)>> ReadDatabasesAsync(
        NodeLink server,
        CancellationToken cancellationToken)
    {
        var keyspace = await server.ReadTextAsync(cancellationToken, "INFO", "keyspace").ConfigureAwait(false);
        return Database().Matches(keyspace!)
            .Select(line => (line.Groups[1].Value, long.Parse(line.Groups[2].Value, CultureInfo.InvariantCulture)))
            .ToList();
    }

    /// <summary>Returns the application's keys in the selected database, page by page.</summary>
    private static async IAsyncEnumerable<List<string>> ScanAsync(
        NodeLink server,
        [EnumeratorCancellation] CancellationToken token)
    {
        var cursor = "0";
        do
        {
            var page = await server.ReadArrayAsync(token, "SCAN", cursor, "COUNT", KeysPerPage).ConfigureAwait(false);
            cursor = (string)page[0]!;
            var keys = (object?[])page[1]!;
            yield return [.. keys.Cast<string>().Distinct().Where(key => !IsOfDeployment(key))];
        }
        while (cursor != "0");
    }

    [GeneratedRegex(@"^db(\d+):keys=(\d+)", RegexOptions.Multiline)]
    private static partial Regex Database();

    /// <summary>
    /// Matches the library's reports, and the keys for the receipts of commits, recurring jobs, partition counts, and a
    /// group's handlers.
    /// </summary>
    [GeneratedRegex(
        @"^redis:|^commit:[^:]+:\{[^{}]+\}:[0-9a-f]{32}$|^(index:)?recurring-job-[a-z]+:|^group:recurring-job-|:partitions$")]
    private static partial Regex Bookkeeping();

    /// <summary>Returns true for a key that describes the running deployment, so that a backup must not replace it.</summary>
    private static bool IsOfDeployment(string key)
        => key is WritePermit.Key or RestoreHold.Key
            || key.StartsWith(UserKeys.Reporters, StringComparison.Ordinal)
            || key.StartsWith(WritePermit.Key + ":", StringComparison.Ordinal);

    /// <returns>The number of keys that were written.</returns>
    private static async Task<long> CopyAsync(NodeLink loaded, NodeLink target, IProgress<RegionProgress>? progress)
    {
        var none = CancellationToken.None;
        var functions = await loaded.PipelineAsync(none, ["FUNCTION", "LIST"], ["FUNCTION", "DUMP"])
            .ConfigureAwait(false);
        if (functions is [object?[] { Length: > 0 }, string dump])
        {
            await target.ExecuteAsync(none, "FUNCTION", "RESTORE", dump, "REPLACE").ConfigureAwait(false);
        }

        var written = 0L;
        var unacknowledgedBytes = 0L;
        List<object[]> batch = [];
        var databases = await ReadDatabasesAsync(loaded, none).ConfigureAwait(false);
        foreach (var (number, _) in databases)
        {
            await loaded.ExecuteAsync(none, "SELECT", number).ConfigureAwait(false);
            await target.ExecuteAsync(none, "SELECT", number).ConfigureAwait(false);
            await foreach (var keys in ScanAsync(loaded, none).ConfigureAwait(false))
            {
                await CopyPageAsync(keys).ConfigureAwait(false);
                progress?.Report(new RegionProgress(written, databases.Sum(d => d.Keys)));
            }
        }

        return written;

        async Task CopyPageAsync(List<string> keys)
        {
            // Reads the expiry times first. Otherwise, a key that expires in between would be copied without an expiry time.
            var expiries = await ReadEachAsync("PEXPIRETIME", keys).ConfigureAwait(false);
            var values = await ReadEachAsync("DUMP", keys).ConfigureAwait(false);
            foreach (var (key, expiry, reply) in keys.Zip(expiries, values))
            {
                if (reply is not string value)
                {
                    continue;
                }

                // REPLACE can only overwrite keys that idle services created, because the region was otherwise empty.
                batch.Add(["RESTORE", key, Math.Max(0, (long)expiry!), value, "ABSTTL", "REPLACE"]);
                written++;
                unacknowledgedBytes += value.Length;
                if (unacknowledgedBytes > MaxUnacknowledgedBytes)
                {
                    await FlushAsync().ConfigureAwait(false);
                    await WaitForReplicasAsync(target).ConfigureAwait(false);
                    unacknowledgedBytes = 0;
                }
            }

            await FlushAsync().ConfigureAwait(false);
        }

        Task<IReadOnlyList<object?>> ReadEachAsync(string command, List<string> keys)
            => loaded.PipelineAsync(none, [.. keys.Select(key => new object[] { command, key })]);

        async Task FlushAsync()
        {
            await target.PipelineAsync(none, [.. batch]).ConfigureAwait(false);
            batch.Clear();
        }
    }

    /// <summary>Waits up to 20 s for all replicas to acknowledge the writes. Returns the number of replicas that did.</summary>
    private static async Task<int> WaitForReplicasAsync(NodeLink target)
    {
        var info = await ReplicationInfo.ReadAsync(target, CancellationToken.None).ConfigureAwait(false);
        var timeout = (long)s_replicaTimeout.TotalMilliseconds;
        var count = await target.ExecuteAsync(CancellationToken.None, "WAIT", info.Replicas.Count, timeout)
            .ConfigureAwait(false);
        return (int)(long)count!;
    }
}
