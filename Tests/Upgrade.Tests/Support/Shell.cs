namespace AspireRedis.Upgrade.Tests.Support;

internal static class Shell
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(10);

    /// <summary>Runs a script in the root of the repository, and returns its output. The test fails if a command fails.</summary>
    public static async Task<string> RunAsync(string script, params string[] arguments)
    {
        await using var shell = ServiceProcess.Start(
            "bash", ["-eo", "pipefail", "-c", script, "bash", .. arguments], workingDirectory: Repository.Root);
        Assert.True(await shell.WaitForExitAsync(s_bound) == 0, $"This command has failed: {script}\n{shell.Output}");
        return shell.Output;
    }
}
