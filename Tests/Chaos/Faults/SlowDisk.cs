using AspireRedis.LocalServers;

namespace AspireRedis.Chaos.Faults;

/// <summary>
/// Loses the writes that a server with a slow disk loses when it is killed. While an earlier <c>fsync</c> is running,
/// <c>appendfsync everysec</c> keeps new writes in memory for up to two seconds, but still acknowledges and replicates
/// them. With <c>appendfsync always</c>, the server waits for the disk instead, and loses nothing.
/// </summary>
/// <remarks>Shortens the append-only file afterwards, because a slow <c>fsync</c> would need a C compiler or root privileges.</remarks>
internal sealed class SlowDisk(FileInfo file, long length, bool waitsForDisk)
{
    /// <summary>Notes the end of the server's append-only file. Kill the server within two seconds.</summary>
    public static async Task<SlowDisk> BeginAsync(RedisProcess server, CancellationToken cancellationToken)
    {
        var setting = await server.ExecuteAsync(cancellationToken, "CONFIG", "GET", "appendfsync");
        var file = NewestFileIn(new DirectoryInfo(server.Directory));
        return new SlowDisk(file, file.Length, waitsForDisk: setting is object[] and [_, "always"]);
    }

    /// <summary>Removes the writes that the killed server would not have written yet.</summary>
    public void LoseUnwritten()
    {
        // A server that has rewritten its file in the meantime has also flushed it.
        if (waitsForDisk || NewestFileIn(file.Directory!).Name != file.Name)
        {
            return;
        }

        using var stream = file.OpenWrite();
        stream.SetLength(length);
    }

    private static FileInfo NewestFileIn(DirectoryInfo directory)
        => directory.EnumerateFiles("*.incr.aof", SearchOption.AllDirectories).MaxBy(file => file.LastWriteTimeUtc)
            ?? throw new InvalidOperationException($"There is no append-only file in {directory.FullName}.");
}
