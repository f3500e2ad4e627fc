using System.Diagnostics;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Returns the directory where this process finds a server's append-only file, given the path that the server reports. The server
/// has stopped accepting writes before this call, so the file can be copied.
/// </summary>
internal delegate Task<string> AppendOnlyFileLocator(EndPoint server, string path, CancellationToken cancellationToken);

/// <summary>
/// Turns a lost region into the standby. Before that, saves the writes that the active region does not have to a file. The writes come from
/// the lost primary's replication backlog or, if it has restarted, from its append-only file.
/// </summary>
internal sealed class RegionFailback(RegionServers lost, RegionServers active, RegionOperator regions, ILogger logger)
{
    // No primary has this many replicas. If min-replicas-to-write has this value, the server rejects all writes but still allows reads.
    private const string NoWrites = "100";
    private const string MinReplicas = "min-replicas-to-write";

    public async Task<RegionFailbackResult> RunAsync(
        RegionPermit permit,
        string file,
        AppendOnlyFileLocator locateFiles,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var standby = regions.StandbyOf(lost.Name);
        var primary = await active.FindPrimaryAsync(cancellationToken).ConfigureAwait(false)
            ?? throw new RegionException($"The primary of region '{active.Name}' cannot be reached.");
        var servers = await lost.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var head = standby.HeadOf(servers)
            ?? throw new RegionException($"No server in region '{lost.Name}' responds.");

        var primaryAddress = active.AddressForOther(primary.Link);
        var isStandby = primaryAddress.Equals(head.Primary);
        var former = head.Link;
        if (isStandby)
        {
            // The former primary may have returned later than the other servers. In that case, only the former primary needs the failback.
            former = servers.FirstOrDefault(s => s is { IsPrimary: true, IsEmpty: false })?.Link
                ?? throw new RegionException(
                    $"Region '{lost.Name}' is already a standby: "
                    + $"{head.Link.Name} replicates from {primary.Link.Name}.");
        }

        if (File.Exists(file))
        {
            throw new RegionException($"The file {file} already exists. Use another name.");
        }

        await standby.StopMonitoringAsync(cancellationToken).ConfigureAwait(false);
        var allowWrites = await StopWritesAsync(former, cancellationToken).ConfigureAwait(false);
        regions.RecordStep("closed", activity);
        try
        {
            var state = await RegionServers.ReadServerAsync(former, cancellationToken).ConfigureAwait(false)
                ?? throw new RegionException($"{former.Name} no longer responds.");
            var (writes, isExact) = await ReadLostWritesAsync(state, primary, locateFiles, cancellationToken)
                .ConfigureAwait(false);
            regions.RecordStep("read", activity);

            await SaveAsync(file, state, writes, cancellationToken).ConfigureAwait(false);
            regions.RecordStep("kept", activity);

            if (isStandby)
            {
                await lost.FollowAsync(former, head.Link, isPromotable: false, cancellationToken).ConfigureAwait(false);
            }
            else
            {
                // Both changes are in one transaction. If this process died between them, the region would reject all writes after its next
                // promotion.
                await lost
                    .FollowOtherAsync(former, primaryAddress, active.Region, permit.Epoch, cancellationToken, allowWrites)
                    .ConfigureAwait(false);
            }

            regions.RecordStep("following", activity);
            logger.LogInformation(
                "Region {Region} is a standby again. {Count} writes that region {Active} does not have are in {File}.",
                lost.Name,
                writes.Count,
                active.Name,
                file);
            return new RegionFailbackResult(lost.Name, writes.Count, isExact, Path.GetFullPath(file));
        }
        finally
        {
            // Also saves the restored setting, because the configuration file was written while the server rejected writes.
            await former.TryAsync(CancellationToken.None, allowWrites, ["CONFIG", "REWRITE"]).ConfigureAwait(false);
        }
    }

    /// <summary>Makes a server reject writes, and returns the command that undoes this.</summary>
    private static async Task<object[]> StopWritesAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var original = await server.ReadSettingAsync(MinReplicas, cancellationToken).ConfigureAwait(false);
        if (original == NoWrites)
        {
            // This value is left over from an interrupted failback.
            original = "0";
        }

        await server.ExecuteAsync(cancellationToken, "CONFIG", "SET", MinReplicas, NoWrites).ConfigureAwait(false);
        return ["CONFIG", "SET", MinReplicas, original];
    }

    private static async Task<(IReadOnlyList<string[]> Writes, bool IsExact)> ReadLostWritesAsync(
        ServerState server,
        ServerState primary,
        AppendOnlyFileLocator locateFiles,
        CancellationToken cancellationToken)
    {
        var diverged = await RegionStandby.GetDivergedWritesAsync(server, primary, cancellationToken)
            .ConfigureAwait(false);
        if (diverged is not null)
        {
            return (diverged, true);
        }

        // The server has restarted, so only its append-only file has the earlier writes. The missing writes start after the last write
        // permit that was replicated.
        var lastReplicated = await primary.Link.ReadTextAsync(cancellationToken, "GET", RegionPermit.FormerKey)
            .ConfigureAwait(false);
        var link = server.Link;
        var root = await link.ReadSettingAsync("dir", cancellationToken).ConfigureAwait(false);
        var folder = await link.ReadSettingAsync("appenddirname", cancellationToken).ConfigureAwait(false);
        var name = await link.ReadSettingAsync("appendfilename", cancellationToken).ConfigureAwait(false);
        var directory = await locateFiles(link.Node, Path.Combine(root, folder), cancellationToken)
            .ConfigureAwait(false);
        try
        {
            var (commands, isExact) = await AppendOnlyFile.ReadAsync(directory, name, IsMarker, cancellationToken)
                .ConfigureAwait(false);
            return (ReplicationTail.Writes(commands), isExact);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new RegionException(
                $"{link.Name} has restarted, and this process cannot read its append-only file in '{directory}': "
                + e.Message,
                isChanged: false,
                e);
        }

        bool IsMarker(string[] command)
            => command is [_, RegionPermit.LastKey, var permit, ..] && permit == lastReplicated;
    }

    /// <summary>Saves the writes and flushes the file to disk, before any data is overwritten.</summary>
    private async Task SaveAsync(
        string file,
        ServerState server,
        IReadOnlyList<string[]> writes,
        CancellationToken cancellationToken)
    {
        var stream = new FileStream(file, FileMode.CreateNew, FileAccess.Write, FileShare.Read);
        await using var streamScope = stream.ConfigureAwait(false);
        foreach (var write in writes)
        {
            var parts = write.Select(RespStream.Bytes.GetBytes).ToList();
            var isText = parts.TrueForAll(part => Utf8.IsValid(part));
            var command = parts.Select(part => isText ? Encoding.UTF8.GetString(part) : Convert.ToBase64String(part));
            var encoding = isText ? "utf-8" : "base64";
            var line = new LostWrite(lost.Name, server.Epoch, server.Link.Name, encoding, [.. command]);
            await JsonSerializer.SerializeAsync(stream, line, LostWriteJson.Default.LostWrite, cancellationToken)
                .ConfigureAwait(false);
            stream.WriteByte((byte)'\n');
        }

        stream.Flush(flushToDisk: true);
    }
}
