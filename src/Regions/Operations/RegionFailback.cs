using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Returns the directory where this instance finds a server's append-only file, given the path that the server reports. The server
/// has stopped accepting writes before this call, so the file can be copied.
/// </summary>
internal delegate Task<string> AppendOnlyFileLocator(EndPoint server, string path, CancellationToken cancellationToken);

/// <summary>
/// Turns a lost region into the standby. Before that, saves the writes that the active region does not have to a file. The writes come from
/// the lost primary's replication backlog or, if that does not have them all, from its append-only file.
/// </summary>
internal sealed class RegionFailback(RegionServers lost, RegionServers active, RegionStandby standby, ILogger logger)
{
    private const string MinReplicas = RegionServers.MinReplicas;

    // No primary has this many replicas. A failback adds this number to the setting, so that the server rejects all
    // writes, and the original value survives an interruption.
    private const int NoWrites = 100;

    /// <summary>Lets a server accept writes again if an interrupted failback has stopped them.</summary>
    public static async Task AllowWritesAsync(ServerState server, long maxEpoch, CancellationToken cancellationToken)
    {
        var value = server.Settings.Number(MinReplicas);
        if (value >= NoWrites)
        {
            object[][] commands = [["CONFIG", "SET", MinReplicas, value % NoWrites]];
            await RegionServers.ReconfigureAsync(server, maxEpoch, commands, cancellationToken).ConfigureAwait(false);
        }
    }

    public async Task<RegionFailbackResult> RunAsync(
        string file,
        AppendOnlyFileLocator locateFiles,
        RegionOperation operation,
        CancellationToken cancellationToken)
    {
        var primary = await active.FindPrimaryAsync(cancellationToken).ConfigureAwait(false);
        if (primary is null || primary.Stamp.Region != active.Name)
        {
            throw new RegionException($"No primary of region '{active.Name}' with a write permit can be reached.");
        }

        var servers = await lost.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var former = ChooseServer(servers);
        if (File.Exists(file))
        {
            throw new RegionException($"The file {file} already exists. Use another name.");
        }

        await standby.StopMonitoringAsync(cancellationToken).ConfigureAwait(false);
        await standby.RequireIdleSentinelsAsync(cancellationToken).ConfigureAwait(false);
        var allowWrites = await StopWritesAsync(former, cancellationToken).ConfigureAwait(false);
        try
        {
            operation.Step("closed");
            var state = await RegionServers.ReadServerAsync(former, cancellationToken).ConfigureAwait(false)
                ?? throw new RegionException($"{former.Name} no longer responds.");
            var writes = await standby.DetachAndReadDivergedWritesAsync(state, primary, cancellationToken).ConfigureAwait(false);
            string? snapshot = null;
            if (writes is null)
            {
                (writes, snapshot) = await ReadFileAsync(former, primary.Former, locateFiles, cancellationToken)
                    .ConfigureAwait(false);
            }

            operation.Step("read");
            var missing = lost.Servers.Except(servers.Select(s => s.Link))
                .Select(server => $"{server.Name} did not respond. Copy its files before you start it, because "
                    + "a replica is overwritten when it returns. A primary may need another failback.")
                .ToList();
            if (snapshot is not null)
            {
                var copy = Path.GetFullPath(file + Path.GetExtension(snapshot));
                await CopyAsync(snapshot, copy, cancellationToken).ConfigureAwait(false);
                missing.Add($"{former.Name} has rewritten its append-only file. "
                    + $"Earlier writes are only in the snapshot {copy}.");
            }

            await SaveAsync(file, state, writes, cancellationToken).ConfigureAwait(false);
            operation.Step("kept");

            object[][] commands = [allowWrites, .. standby.FollowActive(primary.Link)];
            await RegionServers.ReconfigureAsync(state, state.Epoch, commands, cancellationToken)
                .ConfigureAwait(false);
            operation.Step("following");
            logger.LogInformation(
                "Region {Region} is a standby again. {Count} writes that region {Active} does not have are in {File}.",
                lost.Name,
                writes.Count,
                active.Name,
                file);
            return new RegionFailbackResult(lost.Name, writes.Count, snapshot is null, Path.GetFullPath(file), missing);
        }
        finally
        {
            // Also saves the restored setting, because the configuration file was written while the server rejected writes.
            await former.TryAsync(CancellationToken.None, allowWrites, ["CONFIG", "REWRITE"]).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the server with the most recent data, among those that are still protected from being overwritten.</summary>
    private NodeLink ChooseServer(IReadOnlyList<ServerState> servers)
    {
        if (servers.Count == 0)
        {
            throw new RegionException($"No server in region '{lost.Name}' responds.");
        }

        var released = servers.Where(lost.ReplicatesFromOtherRegion).Select(s => s.Link.Node).ToList();
        var remaining = servers
            .Where(s => !s.IsEmpty && s.Stamp.Region != active.Name)
            .Where(s => !released.Contains(s.Link.Node) && !released.Exists(node => node.Equals(s.Primary)));
        return lost.HeadOf([.. remaining])?.Link
            ?? throw new RegionException($"Region '{lost.Name}' is already a standby, and needs no failback.");
    }

    /// <summary>Makes a server reject writes, and returns the command that undoes this.</summary>
    private static async Task<object[]> StopWritesAsync(NodeLink server, CancellationToken cancellationToken)
    {
        var value = await server.ReadSettingAsync(MinReplicas, cancellationToken).ConfigureAwait(false);
        var original = int.Parse(value, CultureInfo.InvariantCulture) % NoWrites;
        await server.ExecuteAsync(cancellationToken, "CONFIG", "SET", MinReplicas, original + NoWrites)
            .ConfigureAwait(false);
        return ["CONFIG", "SET", MinReplicas, original];
    }

    /// <summary>Reads the writes that follow the last replicated stamp from a server's append-only file.</summary>
    private static async Task<(IReadOnlyList<string[]> Writes, string? Snapshot)> ReadFileAsync(
        NodeLink link,
        RegionStamp lastReplicated,
        AppendOnlyFileLocator locateFiles,
        CancellationToken cancellationToken)
    {
        var root = await link.ReadSettingAsync("dir", cancellationToken).ConfigureAwait(false);
        var folder = await link.ReadSettingAsync("appenddirname", cancellationToken).ConfigureAwait(false);
        var name = await link.ReadSettingAsync("appendfilename", cancellationToken).ConfigureAwait(false);
        var directory = await locateFiles(link.Node, Path.Combine(root, folder), cancellationToken)
            .ConfigureAwait(false);
        try
        {
            var (commands, snapshot) = await AppendOnlyFile.ReadAsync(directory, name, IsMarker, cancellationToken)
                .ConfigureAwait(false);
            return (ReplicationTail.Writes(commands), snapshot);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new RegionException(
                $"Only the append-only file of {link.Name} has its lost writes. Copy the folder to this machine, and "
                + $"pass it as --aof. '{directory}' cannot be read: {e.Message}",
                isChanged: false,
                e);
        }

        bool IsMarker(string[] command)
            => command is [_, WritePermit.LastKey, var stamp, ..]
                && !lastReplicated.IsBefore(RegionStamp.Parse(stamp));
    }

    private static async Task CopyAsync(string from, string to, CancellationToken cancellationToken)
    {
        var source = File.OpenRead(from);
        await using var sourceScope = source.ConfigureAwait(false);
        var target = PrivateFile.Create(to);
        await using var targetScope = target.ConfigureAwait(false);
        await source.CopyToAsync(target, cancellationToken).ConfigureAwait(false);
        target.Flush(flushToDisk: true);
    }

    /// <summary>Saves the writes and flushes the file to disk, before any data is overwritten.</summary>
    private async Task SaveAsync(
        string file,
        ServerState server,
        IReadOnlyList<string[]> writes,
        CancellationToken cancellationToken)
    {
        var stream = PrivateFile.Create(file);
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
