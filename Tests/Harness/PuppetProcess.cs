namespace AspireRedis.Harness;

/// <summary>
/// Starts <c>Tests/Puppet</c>, a helper program that tests kill and suspend. Test projects that use this class must also reference the
/// Puppet project, so that it is built.
/// </summary>
public static class PuppetProcess
{
    /// <summary>The exit code of a process that was killed with SIGKILL.</summary>
    public const int KilledExitCode = 128 + 9;

    // Tests start more of these processes than the machine has processors, so each one must start quickly and use little memory.
    private static readonly Dictionary<string, string?> s_environment = new() { ["DOTNET_gcServer"] = "0", ["DOTNET_TieredPGO"] = "0" };

    /// <summary>Starts a helper process.</summary>
    /// <param name="command">A command of <c>Tests/Puppet/Program.cs</c>.</param>
    /// <param name="arguments">The arguments of the command.</param>
    /// <param name="logFile">The log file; see <see cref="ServiceProcess.StartDotNet"/>.</param>
    public static ServiceProcess Start(string command, IEnumerable<string> arguments, string? logFile = null)
        => ServiceProcess.StartDotNet(BuiltProject.Path("Tests/Puppet"), s_environment, [command, .. arguments], logFile);
}
