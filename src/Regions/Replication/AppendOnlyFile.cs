using System.Globalization;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Reads the writes from a server's append-only file. Since Redis 7, an append-only file consists of several files: a snapshot, and the
/// writes since then. See https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/.
/// </summary>
internal static class AppendOnlyFile
{
    /// <summary>Returns the writes that follow the last marker command.</summary>
    /// <param name="directory">The directory with the files and their manifest.</param>
    /// <param name="name">The server's <c>appendfilename</c> setting.</param>
    /// <param name="isMarker">Returns true if a command is a marker.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>
    /// The commands. If no marker was found, all commands and the path of the snapshot that precedes them, if any.
    /// </returns>
    /// <exception cref="IOException">A file cannot be read.</exception>
    public static async Task<(IReadOnlyList<string[]> Commands, string? Snapshot)> ReadAsync(
        string directory,
        string name,
        Func<string[], bool> isMarker,
        CancellationToken cancellationToken)
    {
        var manifest = Path.Combine(directory, $"{name}.manifest");
        var lines = await File.ReadAllLinesAsync(manifest, cancellationToken).ConfigureAwait(false);
        var commands = new List<string[]>();
        var snapshot = FilesOf(manifest, lines, "b").Select(part => Path.Combine(directory, part)).LastOrDefault();
        foreach (var part in FilesOf(manifest, lines, "i"))
        {
            var stream = new FileStream(
                Path.Combine(directory, part),
                FileMode.Open,
                FileAccess.Read,
                FileShare.ReadWrite | FileShare.Delete,
                bufferSize: 4096,
                useAsync: true);
            var file = new RespStream(stream);
            await using var fileScope = file.ConfigureAwait(false);
            while (await ReadCommandAsync(file, cancellationToken).ConfigureAwait(false) is { } command)
            {
                if (isMarker(command))
                {
                    commands.Clear();
                    snapshot = null;
                }
                else
                {
                    commands.Add(command);
                }
            }
        }

        return (commands, snapshot);
    }

    /// <summary>Returns the names of the snapshot (type <c>b</c>) or of the later writes (<c>i</c>), oldest first.</summary>
    private static IEnumerable<string> FilesOf(string manifest, string[] lines, string type)
    {
        var files = new List<(long Sequence, string Name)>();
        foreach (var line in lines)
        {
            // Example: file appendonly.aof.1.incr.aof seq 1 type i
            if (line.Split(' ') is not ["file", var name, "seq", var number, "type", var kind, ..] || kind != type)
            {
                continue;
            }

            if (!long.TryParse(number, CultureInfo.InvariantCulture, out var sequence))
            {
                throw new IOException($"'{manifest}' has an invalid line: {line}");
            }

            // Redis also rejects files outside the directory.
            if (name is "" or "." or ".." || name.AsSpan().ContainsAny('/', '\\', '\0'))
            {
                throw new IOException($"'{manifest}' names a file outside its directory.");
            }

            files.Add((sequence, name));
        }

        return files.OrderBy(file => file.Sequence).Select(file => file.Name);
    }

    private static async Task<string[]?> ReadCommandAsync(RespStream file, CancellationToken cancellationToken)
    {
        try
        {
            var entry = await file.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (entry is not object?[] command || !command.All(part => part is string))
            {
                throw new IOException("The append-only file has an entry that is not a command.");
            }

            return [.. command.Cast<string>()];
        }
        catch (RedisServerException e)
        {
            throw new IOException($"The append-only file has an entry that is not a command: {e.Message}", e);
        }
        catch (EndOfStreamException)
        {
            // If the server crashed during a write, the file ends with an incomplete command.
            return null;
        }
    }
}
