using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Regions;

/// <summary>
/// Describes a backup of a region. The backup folder contains a Redis snapshot (RDB) and a file with this description. Immutable.
/// </summary>
/// <param name="Region">The region that was backed up.</param>
/// <param name="ActiveRegion">The region that was last active before the backup; null if there was none.</param>
/// <param name="Epoch">The epoch of <paramref name="ActiveRegion"/>; 0 if there was none.</param>
/// <param name="Server">The server that provided the data, as <c>host:port</c>.</param>
/// <param name="RedisVersion">
/// The server's version, such as <c>8.0.2</c> or <c>Valkey 9.1.0</c>. Older versions may be unable to load the snapshot.
/// </param>
/// <param name="ReplicationId">The server's replication ID.</param>
/// <param name="Offset">The replication offset of the snapshot.</param>
/// <param name="TakenAt">The time of the backup, according to the machine that took it.</param>
/// <param name="Size">The size of the snapshot in bytes.</param>
/// <param name="Sha256">The SHA-256 checksum of the snapshot, in hexadecimal.</param>
internal sealed record RegionBackup(
    string Region,
    string? ActiveRegion,
    long Epoch,
    string Server,
    string RedisVersion,
    string ReplicationId,
    long Offset,
    DateTimeOffset TakenAt,
    long Size,
    string Sha256)
{
    /// <summary>The name of the snapshot file.</summary>
    public const string DataFile = "dump.rdb";

    /// <summary>
    /// The name of the description file. The description is written last, so a folder without it does not contain a complete backup.
    /// </summary>
    public const string DescriptionFile = "backup.json";

    /// <summary>Reads the description of a backup, and verifies the snapshot's size and checksum.</summary>
    /// <param name="directory">The backup folder.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RegionException">The folder does not contain a backup, or the backup is incomplete or damaged.</exception>
    /// <exception cref="OperationCanceledException">The operation was cancelled.</exception>
    public static async Task<RegionBackup> OpenAsync(string directory, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(directory);
        var description = Path.Combine(directory, DescriptionFile);
        var data = Path.Combine(directory, DataFile);
        try
        {
            if (!File.Exists(description))
            {
                throw new RegionException($"There is no backup in '{directory}': it has no {DescriptionFile}.");
            }

            var json = await File.ReadAllTextAsync(description, cancellationToken).ConfigureAwait(false);
            var backup = JsonSerializer.Deserialize(json, RegionBackupJson.Default.RegionBackup)
                ?? throw new RegionException($"{description} is empty.");

            var file = File.OpenRead(data);
            await using var fileScope = file.ConfigureAwait(false);
            if (file.Length != backup.Size)
            {
                throw new RegionException(
                    $"{data} is incomplete: it has {file.Length} bytes instead of {backup.Size}.");
            }

            var hash = await SHA256.HashDataAsync(file, cancellationToken).ConfigureAwait(false);
            var checksum = Convert.ToHexStringLower(hash);
            if (!checksum.Equals(backup.Sha256, StringComparison.OrdinalIgnoreCase))
            {
                throw new RegionException(
                    $"{data} was changed: its checksum is {checksum} instead of {backup.Sha256}.");
            }

            return backup;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or JsonException)
        {
            throw new RegionException($"The backup in '{directory}' cannot be read: {e.Message}", isChanged: false, e);
        }
    }

    internal async Task WriteAsync(string path, CancellationToken cancellationToken)
    {
        var file = PrivateFile.Create(path);
        await using var fileScope = file.ConfigureAwait(false);
        await JsonSerializer.SerializeAsync(file, this, RegionBackupJson.Default.RegionBackup, cancellationToken)
            .ConfigureAwait(false);
        file.Flush(flushToDisk: true);
    }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, WriteIndented = true)]
[JsonSerializable(typeof(RegionBackup))]
internal sealed partial class RegionBackupJson : JsonSerializerContext;
