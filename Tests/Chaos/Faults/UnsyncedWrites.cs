using AspireRedis.LocalServers;

namespace AspireRedis.Chaos.Faults;

/// <summary>Removes the writes that a killed server would have lost if its disk had stalled.</summary>
/// <remarks>Shortens the append-only file afterwards, because a stalled disk would need a C compiler or root privileges.</remarks>
internal sealed class UnsyncedWrites(FileInfo file, long syncedLength, string appendFsync)
{
    /// <summary>Notes the end of the server's append-only file. From now on, only an <c>fsync</c> brings a write to the disk.</summary>
    public static async Task<UnsyncedWrites> BeginAsync(RedisProcess server, CancellationToken cancellationToken)
    {
        var setting = (object?[])(await server.ExecuteAsync(cancellationToken, "CONFIG", "GET", "appendfsync"))!;
        var file = NewestFileIn(new DirectoryInfo(server.Directory));
        return new UnsyncedWrites(file, file.Length, (string)setting[1]!);
    }

    /// <summary>
    /// Removes the writes that the process had not handed to the kernel. Only <c>everysec</c> holds acknowledged writes back, for up to
    /// two seconds.
    /// </summary>
    /// <returns>The number of removed bytes.</returns>
    public long LoseWithProcess() => appendFsync == "everysec" ? Remove() : 0;

    /// <summary>Removes the writes that the kernel had not written to the disk.</summary>
    /// <returns>The number of removed bytes.</returns>
    public long LoseWithMachine() => appendFsync == "always" ? 0 : Remove();

    private static FileInfo NewestFileIn(DirectoryInfo directory)
        => directory.EnumerateFiles("*.incr.aof", SearchOption.AllDirectories).MaxBy(file => file.LastWriteTimeUtc)
            ?? throw new InvalidOperationException($"There is no append-only file in {directory.FullName}.");

    private long Remove()
    {
        // A rewrite syncs the earlier writes, and starts a new file.
        var newest = NewestFileIn(file.Directory!);
        var kept = newest.Name == file.Name ? syncedLength : 0;
        using var stream = newest.OpenWrite();
        var removed = stream.Length - kept;
        stream.SetLength(kept);
        return removed;
    }
}
