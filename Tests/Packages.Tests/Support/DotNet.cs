using System.Diagnostics;
using System.Runtime.InteropServices;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>Runs the <c>dotnet</c> command as a user would.</summary>
internal static class DotNet
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    /// <summary>Gets the folder of the <c>dotnet</c> executable. The runtime is in its subfolder <c>shared/NAME/VERSION</c>.</summary>
    public static string Root { get; } = Path.GetFullPath(Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "..", "..", ".."));

    /// <summary>Runs a command and returns its output. If the command fails, the test fails and shows the output.</summary>
    public static async Task<string> RunAsync(string directory, params string[] arguments)
    {
        var start = new ProcessStartInfo("dotnet", arguments)
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment["DOTNET_NOLOGO"] = "1";
        start.Environment["DOTNET_CLI_TELEMETRY_OPTOUT"] = "1";
        start.Environment["DOTNET_CLI_UI_LANGUAGE"] = "en";
        // Without this, a build server could keep running after the test, and keep the output stream open.
        start.Environment["MSBUILDDISABLENODEREUSE"] = "1";
        start.Environment["UseSharedCompilation"] = "false";
        start.Environment["DOTNET_CLI_USE_MSBUILD_SERVER"] = "0";
        // Building an AppHost requires dnx, which is in the same folder as the dotnet executable. The dotnet in PATH may be just a link.
        start.Environment["PATH"] += Path.PathSeparator + Root;
        // Removes the test process's build settings, which must not affect other projects.
        foreach (var name in start.Environment.Keys.Where(k => k.StartsWith("MSBUILD", StringComparison.OrdinalIgnoreCase)
            && k != "MSBUILDDISABLENODEREUSE").ToList())
        {
            start.Environment.Remove(name);
        }

        using var process = Process.Start(start)!;
        using var bound = new CancellationTokenSource(s_bound);
        await using var killing = bound.Token.Register(() => process.Kill(entireProcessTree: true));
        var output = process.StandardOutput.ReadToEndAsync(CancellationToken.None);
        var errors = process.StandardError.ReadToEndAsync(CancellationToken.None);
        await process.WaitForExitAsync(CancellationToken.None);
        await Task.WhenAll(output, errors).WaitAsync(TimeSpan.FromMinutes(1), CancellationToken.None);

        var failure = bound.IsCancellationRequested ? $"did not end within {s_bound}" : $"failed with exit code {process.ExitCode}";
        Assert.True(process.ExitCode == 0, $"dotnet {string.Join(' ', arguments)} {failure}:\n{await output}{await errors}");
        return await output;
    }
}
