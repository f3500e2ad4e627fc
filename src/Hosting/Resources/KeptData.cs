namespace AspireRedis.Hosting.Resources;

/// <summary>
/// Gives access to the files that the nodes of a Sentinel deployment kept from an earlier run. It uses a shell, because only a container
/// can read a volume.
/// </summary>
/// <param name="Shell">The program and the arguments that start a POSIX shell.</param>
/// <param name="Directory">The directory in which this shell finds a folder for each node.</param>
internal sealed record KeptData(IReadOnlyList<string> Shell, string Directory)
{
    // Prints the server with the latest write if a server without data could start as the primary. This is possible for the first server,
    // and for a server that a Sentinel remembers as the primary.
    private const string CheckScript =
        """
        newest=$(ls -t redis-*/appendonlydir/*.aof 2>/dev/null | sed 's,/.*,,; q')
        intact=$(for files in redis-*/appendonlydir; do
          sed -nE 's/^replica-announce-(ip|port) "?([^"]*)"?/\2/p' "${files%/*}/redis.conf" | xargs
        done 2>/dev/null)
        if [ ! -d redis-1/appendonlydir ] ||
          cat sentinel-*/*.conf 2>/dev/null | awk '$2 == "monitor" { print $4, $5 }' | grep -qvxF -e "$intact"; then echo "$newest"; fi
        """;

    /// <summary>Prevents a start in which a primary without data would delete the data of its replicas.</summary>
    /// <exception cref="InvalidOperationException">The start is not safe. The message contains the command that makes it safe.</exception>
    public static async Task RequireSafeStartAsync(
        RedisDeploymentResource deployment,
        CancellationToken cancellationToken)
    {
        if (deployment is not RedisSentinelResource { KeepsData: true, Options.HasAppendOnlyFile: true }
            || await deployment.Runtime.FindKeptDataAsync(deployment, cancellationToken) is not { } kept)
        {
            return;
        }

        await kept.CheckAsync(deployment.Name, cancellationToken);
    }

    /// <summary>Throws an exception with a command for the repair if a server without data could become the primary.</summary>
    public async Task CheckAsync(string deploymentName, CancellationToken cancellationToken)
    {
        string[] arguments = [.. Shell.Skip(1), "-c", $"cd \"$0\" || exit\n{CheckScript}", Directory];
        var newest = await ExternalProgram.RunAsync(Shell[0], arguments, cancellationToken, timeoutSeconds: 60);
        if (newest.Length == 0)
        {
            return;
        }

        // The command below deletes the configuration files, which makes redis-1 the primary again. It must therefore
        // copy the newest data to redis-1 first.
        var copy = newest == "redis-1"
            ? ""
            : $"mkdir -p redis-1 && rm -rf redis-1/appendonlydir && cp -Rp {newest}/appendonlydir redis-1 && ";
        var repair = $"cd {Quote(Directory)} && {copy}rm -f */*.conf";
        throw new InvalidOperationException(
            $"A server of {deploymentName} has lost its data, "
            + "and could overwrite the data of the others as their primary. "
            + $"To continue with the data of {newest}, which has the latest write, run this command and start again:\n"
            + $"{string.Join(' ', Shell)} -c {Quote(repair)}");
    }

    private static string Quote(string text)
    {
        if (text.All(c => char.IsAsciiLetterOrDigit(c) || c is '/' or '.' or '-' or '_'))
        {
            return text;
        }

        var escaped = text.Replace("'", @"'\''", StringComparison.Ordinal);
        return $"'{escaped}'";
    }
}
