using System.Diagnostics;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Turns a lost region into the standby. Before that, saves the writes that the active region does not have to a file. The writes come from
/// the lost primary's replication backlog or, if it has restarted, from its append-only file.
/// </summary>
internal sealed class RegionFailback(RegionServers lost, RegionServers active, RegionOperator regions, ILogger logger)
{
    // No primary has this many replicas. If min-replicas-to-write has this value, the server rejects all writes but still allows reads.
    private const string NoWrites = "100";

    public async Task<RegionFailbackResult> RunAsync(RegionPermit permit, string file,
        Func<EndPoint, string, CancellationToken, Task<string>> filesOf, Activity? activity, CancellationToken cancellationToken)
    {
        var standby = regions.StandbyOf(lost.Region.Name);
        var primary = await active.FindPrimaryAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException($"The primary of region '{active.Region.Name}' cannot be reached.");
        var servers = await lost.LookAsync(cancellationToken).ConfigureAwait(false);
        var head = standby.HeadOf(servers)
            ?? throw new RegionException($"No server in region '{lost.Region.Name}' responds.");
        var isStandby = head.Primary is { } followed && followed.Equals(active.AddressForOther(primary.Link));
        var follower = head;
        if (isStandby)
        {
            // The former primary may have returned later than the other servers. In that case, only the former primary needs the failback.
            head = servers.FirstOrDefault(s => s is { IsPrimary: true, IsEmpty: false }) ?? throw new RegionException(
                $"Region '{lost.Region.Name}' is already a standby: {head.Link.Name} replicates from {primary.Link.Name}.");
        }
        if (File.Exists(file))
        {
            throw new RegionException($"The file {file} already exists. Use another name.");
        }
        await standby.ForgetAsync(cancellationToken).ConfigureAwait(false);
        var allowed = (string)((object?[])(await head.Link.ExecuteAsync(cancellationToken, "CONFIG", "GET", "min-replicas-to-write")
            .ConfigureAwait(false))!)[1]!;
        if (allowed == NoWrites)
        {
            // This value is left over from an interrupted failback.
            allowed = "0";
        }
        await head.Link.ExecuteAsync(cancellationToken, "CONFIG", "SET", "min-replicas-to-write", NoWrites).ConfigureAwait(false);
        regions.Did("closed", activity);
        try
        {
            head = await RegionServers.LookAsync(head.Link, cancellationToken).ConfigureAwait(false)
                ?? throw new RegionException($"{head.Link.Name} no longer responds.");
            var (writes, isExact) = await ReadAsync(head, primary, filesOf, cancellationToken).ConfigureAwait(false);
            regions.Did("read", activity);
            await KeepAsync(file, head, writes, cancellationToken).ConfigureAwait(false);
            regions.Did("kept", activity);
            if (isStandby)
            {
                await RegionServers.FollowAsync(head.Link, follower.Link.Node, lost.Region, priority: false, cancellationToken)
                    .ConfigureAwait(false);
            }
            else
            {
                // Both changes are in one transaction. If this process died between them, the region would reject all writes after its next
                // promotion.
                await lost.FollowOtherAsync(head.Link, active.AddressForOther(primary.Link), active.Region, permit.Epoch, cancellationToken,
                    ["CONFIG", "SET", "min-replicas-to-write", allowed]).ConfigureAwait(false);
            }
            regions.Did("following", activity);
            logger.LogInformation("Region {Region} is a standby again. {Count} writes that region {Active} does not have are in {File}.",
                lost.Region.Name, writes.Count, active.Region.Name, file);
            return new RegionFailbackResult(lost.Region.Name, writes.Count, isExact, Path.GetFullPath(file));
        }
        finally
        {
            // Also saves the restored setting, because the configuration file was written while the server rejected writes.
            await head.Link.TryAsync(CancellationToken.None, ["CONFIG", "SET", "min-replicas-to-write", allowed], ["CONFIG", "REWRITE"])
                .ConfigureAwait(false);
        }
    }

    private static async Task<(IReadOnlyList<string[]> Writes, bool IsExact)> ReadAsync(
        ServerState head, ServerState primary, Func<EndPoint, string, CancellationToken, Task<string>> filesOf,
        CancellationToken cancellationToken)
    {
        if (await RegionStandby.GetDivergedWritesAsync(head, primary, cancellationToken).ConfigureAwait(false) is { } surplus)
        {
            return (surplus, true);
        }
        // The server has restarted, so only its append-only file has the earlier writes. The missing writes start after the last write
        // permit that was replicated.
        var former = await primary.Link.ExecuteAsync(cancellationToken, "GET", RegionPermit.FormerKey).ConfigureAwait(false) as string;
        var settings = await head.Link.PipelineAsync(cancellationToken, ["CONFIG", "GET", "dir"], ["CONFIG", "GET", "appenddirname"],
            ["CONFIG", "GET", "appendfilename"]).ConfigureAwait(false);
        var (dir, folder, name) = (Value(0), Value(1), Value(2));
        var directory = await filesOf(head.Link.Node, Path.Combine(dir, folder), cancellationToken).ConfigureAwait(false);
        try
        {
            var (commands, isExact) = await AppendOnlyFile.ReadAsync(directory, name,
                command => command.Length > 2 && command[1] == RegionPermit.LastKey && command[2] == former, cancellationToken)
                    .ConfigureAwait(false);
            return (ReplicationTail.Writes(commands), isExact);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new RegionException(
                $"{head.Link.Name} has restarted, and this process cannot read its append-only file in '{directory}': {e.Message}", false, e);
        }

        string Value(int setting) => (string)((object?[])settings[setting]!)[1]!;
    }

    /// <summary>Saves the writes and flushes the file to disk, before any data is overwritten.</summary>
    private async Task KeepAsync(string file, ServerState head, IReadOnlyList<string[]> writes, CancellationToken cancellationToken)
    {
        var stream = new FileStream(file, FileMode.CreateNew, FileAccess.Write, FileShare.Read);
        await using var streamScope = stream.ConfigureAwait(false);
        foreach (var write in writes)
        {
            var bytes = write.Select(RespStream.Bytes.GetBytes).ToList();
            var isText = bytes.TrueForAll(b => Utf8.IsValid(b));
            var line = new LostWrite(lost.Region.Name, head.Last?.Epoch ?? 0, head.Link.Name, isText ? "utf-8" : "base64",
                [.. bytes.Select(b => isText ? Encoding.UTF8.GetString(b) : Convert.ToBase64String(b))]);
            await JsonSerializer.SerializeAsync(stream, line, LostWriteJson.Default.LostWrite, cancellationToken).ConfigureAwait(false);
            stream.WriteByte((byte)'\n');
        }
        stream.Flush(flushToDisk: true);
    }
}
