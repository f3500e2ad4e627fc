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
    /// <param name="isMark">Returns true if a command is a marker.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The commands, and whether a marker was found. If not, all commands are returned.</returns>
    /// <exception cref="IOException">A file cannot be read.</exception>
    public static async Task<(IReadOnlyList<string[]> Commands, bool IsExact)> ReadAsync(
        string directory, string name, Func<string[], bool> isMark, CancellationToken cancellationToken)
    {
        var parts = (await File.ReadAllLinesAsync(Path.Combine(directory, $"{name}.manifest"), cancellationToken).ConfigureAwait(false))
            // Example of a manifest line: file appendonly.aof.1.incr.aof seq 1 type i
            .Select(line => line.Split(' ')).Where(f => f is ["file", _, "seq", _, "type", "i", ..])
            .OrderBy(f => long.TryParse(f[3], CultureInfo.InvariantCulture, out var number) ? number
                : throw new IOException($"'{name}.manifest' has an invalid line: {string.Join(' ', f)}"))
            // Redis also rejects files outside the directory.
            .Select(f => f[1] is not ("" or "." or "..") && f[1].AsSpan().IndexOfAny('/', '\\', '\0') < 0 ? Path.Combine(directory, f[1])
                : throw new IOException($"'{name}.manifest' names a file outside its directory."));
        var commands = new List<string[]>();
        var isExact = false;
        foreach (var part in parts)
        {
            var file = new RespStream(
                new FileStream(part, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete, 4096, useAsync: true));
            await using var fileScope = file.ConfigureAwait(false);
            while (await NextAsync(file, cancellationToken).ConfigureAwait(false) is { } command)
            {
                if (isMark(command))
                {
                    commands.Clear();
                    isExact = true;
                }
                else
                {
                    commands.Add(command);
                }
            }
        }
        return (commands, isExact);
    }

    private static async Task<string[]?> NextAsync(RespStream file, CancellationToken cancellationToken)
    {
        try
        {
            return await file.ReadAsync(cancellationToken).ConfigureAwait(false) is object?[] command && command.All(part => part is string)
                ? [.. command.Cast<string>()]
                : throw new IOException("The append-only file has an entry that is not a command.");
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
