using System.Text.RegularExpressions;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Executables;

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
        var path = string.IsNullOrEmpty(named) ? Search(searchPath ?? "") : Resolve(named);
        var output = ExternalProgram.Run(path, "--version");
        if (!Version.TryParse(VersionPattern().Match(output).Groups[1].Value, out var version))
        {
            throw new InvalidOperationException($"'{path} --version' did not print a Redis version: {output}");
        }

        return new RedisServerBinary(path, version);
    }

    // Does not resolve symbolic links, because the executable can behave differently under each of its names.
    private static string Resolve(string named)
    {
        if (!File.Exists(named))
        {
            throw new InvalidOperationException(
                $"{EnvironmentVariable} is set to {named}, which does not exist. Correct or remove the variable.");
        }

        return System.IO.Path.GetFullPath(named);
    }

    private static string Search(string searchPath)
    {
        foreach (var folder in searchPath.Split(System.IO.Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries))
        {
            var path = System.IO.Path.Combine(folder, "redis-server");
            if (File.Exists(path))
            {
                return System.IO.Path.GetFullPath(path);
            }
        }

        throw new InvalidOperationException(
            "redis-server was not found on PATH. "
            + "Install it with 'apt-get install redis-server', 'dnf install redis' or 'brew install redis'.");
    }

    [GeneratedRegex(@"\bv=(\d+\.\d+(\.\d+)?)")]
    private static partial Regex VersionPattern();
}
