using AspireRedis.Hosting.Executables;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.LocalServers;

/// <summary>Checks what a test needs from this machine. Each method throws <see cref="MissingRequirementException"/> if it is missing.</summary>
public static class Requires
{
    private static readonly Lazy<bool> s_hasContainerEngine = new(FindContainerEngine);

    /// <summary>Gets a value indicating whether a test must run, and therefore fail, although its program is missing.</summary>
    /// <remarks><c>.ci/run</c> sets the variable, so that a failed installation cannot hide tests.</remarks>
    public static bool IsStrict => Environment.GetEnvironmentVariable("TESTS_REQUIRE_PROGRAMS") == "1";

    /// <summary>Gets a value indicating whether tests can run Redis as a local process.</summary>
    public static bool HasRedisServer { get; } = FindRedisServer();

    /// <summary>Gets a value indicating whether Docker or Podman is running, and can run Linux containers.</summary>
    public static bool HasContainerEngine => s_hasContainerEngine.Value;

    public static void RedisServer() => Check(
        HasRedisServer,
        "Needs redis-server. Install it with 'apt-get install redis-server' or 'brew install redis'. On Windows, use WSL.");

    public static void RedisServerOrContainers() => Check(
        HasRedisServer || HasContainerEngine,
        "Needs a container engine or redis-server. Install and start Docker or Podman, or install Redis.");

    public static void Posix() => Check(!OperatingSystem.IsWindows(), "Needs a POSIX shell and signals. On Windows, use WSL.");

    public static void Linux() => Check(OperatingSystem.IsLinux(), "Needs Linux. Use the dev container or WSL.");

    /// <summary>Checks that a clone has an earlier commit.</summary>
    public static void Commit(string repository, string commit)
        => Check(HasCommit(repository, commit), $"Needs the commit {commit} in the git history. Run 'git fetch --unshallow'.");

    private static void Check(bool isMet, string message)
    {
        if (!isMet)
        {
            throw new MissingRequirementException(message);
        }
    }

    private static bool HasCommit(string repository, string commit)
    {
        try
        {
            return ExternalProgram.Run("git", "-C", repository, "cat-file", "-t", commit) == "commit";
        }
        catch (InvalidOperationException)
        {
            return false;
        }
    }

    private static bool FindRedisServer()
    {
        if (OperatingSystem.IsWindows())
        {
            return false;
        }

        // A wrong path in the variable must fail the tests, not skip them.
        if (!string.IsNullOrEmpty(Environment.GetEnvironmentVariable(RedisServerBinary.EnvironmentVariable)))
        {
            return true;
        }

        var folders = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator);
        return folders.Any(folder => File.Exists(Path.Combine(folder, "redis-server")));
    }

    // Docker on Windows can be set to run only Windows containers.
    private static bool FindContainerEngine() => RunsLinux("docker", "{{.OSType}}") || RunsLinux("podman", "{{.Host.OS}}");

    private static bool RunsLinux(string client, string format)
    {
        try
        {
            return ExternalProgram.Run(client, "info", "--format", format) == "linux";
        }
        catch (InvalidOperationException)
        {
            return false;
        }
    }
}
