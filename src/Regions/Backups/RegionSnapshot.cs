using System.Globalization;
using System.Security.Cryptography;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>
/// Takes a backup of a region. Like a new replica, this class requests a full copy from a server (<c>PSYNC</c>). This instance needs no
/// access to the server's files, and the reply includes the replication offset. See
/// https://redis.io/docs/latest/operate/oss_and_stack/management/replication/.
/// </summary>
internal sealed class RegionSnapshot(RegionServers region, TimeProvider clock, ILogger logger)
{
    // The server may need a long time to prepare the copy, but it sends a line feed every ten seconds.
    private static readonly TimeSpan s_idleTimeout = TimeSpan.FromSeconds(60);

    /// <param name="directory">The folder, which must be empty or not exist.</param>
    /// <param name="progress">Receives the number of bytes copied so far; null for no reports.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled backup leaves no files in the folder.
    /// </param>
    public async Task<RegionBackup> TakeAsync(
        string directory,
        IProgress<RegionProgress>? progress,
        CancellationToken cancellationToken)
    {
        var isNew = !Directory.Exists(directory);
        if (File.Exists(directory) || (!isNew && Directory.EnumerateFileSystemEntries(directory).Any()))
        {
            throw new RegionException($"The folder '{directory}' is not empty. Use another one.");
        }

        var servers = await region.ReadServersAsync(cancellationToken).ConfigureAwait(false);
        var source = SourceOf(servers)
            ?? throw new RegionException(
                $"No server in region '{region.Name}' can provide a copy: none of them is in sync.");
        try
        {
            Directory.CreateDirectory(directory);
            var dataFile = Path.Combine(directory, RegionBackup.DataFile);
            var backup = await CopyAsync(source, dataFile, progress, cancellationToken).ConfigureAwait(false);
            await backup.WriteAsync(Path.Combine(directory, RegionBackup.DescriptionFile), cancellationToken)
                .ConfigureAwait(false);
            logger.LogInformation(
                "Saved {Size} bytes from {Server} in {Directory}: "
                + "active region {ActiveRegion}, epoch {Epoch}, offset {Offset}.",
                backup.Size,
                backup.Server,
                directory,
                backup.ActiveRegion ?? "none",
                backup.Epoch,
                backup.Offset);
            return backup;
        }
        catch (Exception e)
        {
            Discard(directory, isNew);
            if (e is UnauthorizedAccessException || e.IsNodeFailure(cancellationToken))
            {
                throw new RegionException($"No backup was taken: {e.Message}", isChanged: false, e);
            }

            throw;
        }
    }

    /// <summary>
    /// Returns the server to copy from; null if none is in sync. Prefers replicas, because the primary has more work. Sentinels would also
    /// mistake this instance for a replica if it connected to the primary. Among the replicas, prefers the one with the fewest replicas of
    /// its own.
    /// </summary>
    private static ServerState? SourceOf(IReadOnlyList<ServerState> servers)
        => servers
            .Where(s => s.Info.IsLinked)
            .OrderBy(s => s.IsPrimary)
            .ThenBy(s => s.Info.Replicas.Count)
            .FirstOrDefault();

    private async Task<RegionBackup> CopyAsync(
        ServerState source,
        string path,
        IProgress<RegionProgress>? progress,
        CancellationToken cancellationToken)
    {
        var server = source.Link;

        // Valkey also reports redis_version 7.2.4, but Redis 7.2.4 cannot read Valkey's snapshots.
        var version = source.Fields.Find("valkey_version") is { } valkey ? $"Valkey {valkey}" : source.Fields["redis_version"];
        var connection = await server.OpenAsync(cancellationToken).ConfigureAwait(false);
        await using var connectionScope = connection.ConfigureAwait(false);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            // With this option, the server closes the connection after the copy, instead of sending all later writes.
            deadline.CancelAfter(s_idleTimeout);
            await connection.WriteAsync(deadline.Token, ["REPLCONF", "rdb-only", 1]).ConfigureAwait(false);
            await connection.ReadAsync(deadline.Token).ConfigureAwait(false);

            await connection.WriteAsync(deadline.Token, ["PSYNC", "?", -1]).ConfigureAwait(false);
            var reply = (await connection.ReadLineAsync(deadline.Token).ConfigureAwait(false)).TrimStart('\n');
            if (reply.Split(' ') is not ["+FULLRESYNC", var replicationId, var offset])
            {
                throw new RegionException($"{server.Name} did not send its data: {reply}");
            }

            var takenAt = clock.GetUtcNow();

            // The server sends line feeds while it prepares the copy. These line feeds become part of this line, so reading it can take a
            // long time.
            deadline.CancelAfter(s_idleTimeout * 10);
            var header = (await connection.ReadLineAsync(deadline.Token).ConfigureAwait(false)).TrimStart('\n');
            if (!header.StartsWith('$')
                || !long.TryParse(header[1..], NumberStyles.None, CultureInfo.InvariantCulture, out var size))
            {
                throw new RegionException($"{server.Name} did not send its data: {header}");
            }

            var checksum = await DownloadAsync(connection, size, path, progress, deadline).ConfigureAwait(false);
            return new RegionBackup(
                region.Name,
                source.Last?.Region,
                source.Epoch,
                server.Name,
                version,
                replicationId,
                long.Parse(offset, CultureInfo.InvariantCulture),
                takenAt,
                size,
                checksum);
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new RegionException(
                $"No backup was taken: {server.Name} sent nothing for {s_idleTimeout.TotalSeconds} s.",
                isChanged: false,
                e);
        }
    }

    /// <summary>Writes the snapshot to a file, and returns its checksum.</summary>
    private static async Task<string> DownloadAsync(
        RespStream connection,
        long size,
        string path,
        IProgress<RegionProgress>? progress,
        CancellationTokenSource deadline)
    {
        using var checksum = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        var file = PrivateFile.Create(path);
        await using var fileScope = file.ConfigureAwait(false);
        var copied = 0L;
        while (copied < size)
        {
            deadline.CancelAfter(s_idleTimeout);
            var part = await connection.ReadPartAsync(size - copied, deadline.Token).ConfigureAwait(false);
            checksum.AppendData(part.Span);
            await file.WriteAsync(part, deadline.Token).ConfigureAwait(false);
            copied += part.Length;
            progress?.Report(new RegionProgress(copied, size));
        }

        file.Flush(flushToDisk: true);
        return Convert.ToHexStringLower(checksum.GetHashAndReset());
    }

    private static void Discard(string directory, bool isNew)
    {
        try
        {
            File.Delete(Path.Combine(directory, RegionBackup.DataFile));
            File.Delete(Path.Combine(directory, RegionBackup.DescriptionFile));
            if (isNew && Directory.Exists(directory))
            {
                Directory.Delete(directory);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // A folder without a description is not a valid backup. The original exception is more useful to the caller than this one.
        }
    }
}
