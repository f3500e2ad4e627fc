using System.Text.RegularExpressions;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Processes;

/// <summary>The installed <c>redis-server</c> executable. Immutable.</summary>
/// <param name="Path">The absolute path.</param>
/// <param name="Version">The version according to <c>redis-server --version</c>.</param>
internal sealed partial record RedisServerBinary(string Path, Version Version)
{
    /// <summary>
    /// The environment variable with the path of the executable. Without this variable, the executable must be on the <c>PATH</c>.
    /// </summary>
    public const string EnvironmentVariable = "REDIS_SERVER";

    /// <summary>Finds the executable and reads its version.</summary>
    /// <exception cref="InvalidOperationException">There is no executable, or its version cannot be read.</exception>
    public static RedisServerBinary Find() =>
        Find(Environment.GetEnvironmentVariable(EnvironmentVariable), Environment.GetEnvironmentVariable("PATH"));

    internal static RedisServerBinary Find(string? named, string? searchPath)
    {
        string path;
        if (!string.IsNullOrEmpty(named))
        {
            // Does not resolve symbolic links, because the executable can behave differently under each of its names.
            path = System.IO.Path.GetFullPath(named);
            if (!File.Exists(path))
            {
                throw new InvalidOperationException(
                    $"{EnvironmentVariable} is set to {named}, which does not exist. Correct or remove the variable.");
            }
        }
        else
        {
            path = (searchPath ?? "").Split(System.IO.Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries)
                .Select(folder => System.IO.Path.GetFullPath(System.IO.Path.Combine(folder, "redis-server")))
                .FirstOrDefault(File.Exists)
                ?? throw new InvalidOperationException(
                    "redis-server was not found on PATH. Install it with 'apt-get install redis-server', 'dnf install redis' or "
                    + "'brew install redis'.");
        }

        var output = ExternalProgram.Run(path, "--version");
        return Version.TryParse(VersionPattern().Match(output).Groups[1].Value, out var version) ? new RedisServerBinary(path, version)
            : throw new InvalidOperationException($"'{path} --version' did not print a Redis version: {output}");
    }

    [GeneratedRegex(@"\bv=(\d+\.\d+(\.\d+)?)")]
    private static partial Regex VersionPattern();
}
