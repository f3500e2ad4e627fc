using System.Diagnostics;
using System.Text.RegularExpressions;

namespace AspireRedis.Models.Tests.Support;

/// <summary>Checks the assertions of a Promela model in every reachable state. See https://spinroot.com.</summary>
internal static partial class Spin
{
    private const int MaxMegabytes = 4000;

    private static readonly TimeSpan s_timeout = TimeSpan.FromMinutes(8);

    /// <summary>Checks one variant of a model.</summary>
    /// <param name="model">The name of a file in <c>Tests/Models</c>, or an absolute path.</param>
    /// <param name="defines">The definitions for the preprocessor, such as <c>SWITCH ONLY=1</c>.</param>
    /// <param name="maxDepth">The maximum number of steps in one run of the model.</param>
    /// <exception cref="InvalidOperationException">The model is invalid, or the search was incomplete.</exception>
    public static async Task<SpinResult> CheckAsync(string model, string defines = "", int maxDepth = 3_000_000)
    {
        using var folder = new TemporaryDirectory();
        File.Copy(Path.Combine(Repository.Root, "Tests", "Models", model), Path.Combine(folder.Path, "model.pml"));
        var flags = defines.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(define => $"-D{define}");
        await RunAsync(folder, "spin", [.. flags, "-a", "model.pml"]);
        await RunAsync(folder, "gcc", "-O1", "-w", "-DSAFETY", $"-DMEMLIM={MaxMegabytes}", "-o", "pan", "pan.c");

        // -E allows processes that wait forever, which is how the models represent a crash.
        var output = await RunAsync(folder, Path.Combine(folder.Path, "pan"), "-E", "-n", $"-m{maxDepth}", "-w24");
        if (Violation().Match(output) is { Success: true } violation)
        {
            return new SpinResult(violation.Groups[1].Value, output);
        }

        if (!output.Contains("errors: 0", StringComparison.Ordinal) || Incomplete().IsMatch(output))
        {
            throw new InvalidOperationException($"The search of {model} ({defines}) was incomplete:\n{output}");
        }

        return new SpinResult(Violation: null, output);
    }

    private static async Task<string> RunAsync(TemporaryDirectory folder, string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = folder.Path,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using var timeout = new CancellationTokenSource(s_timeout);
        var result = await Process.RunAndCaptureTextAsync(start, timeout.Token);
        var output = result.StandardOutput + result.StandardError;
        if (result.ExitStatus.ExitCode != 0)
        {
            throw new InvalidOperationException($"{program} exited with code {result.ExitStatus.ExitCode}:\n{output}");
        }

        return output;
    }

    // Spin reports an invalid array index as a violated assertion too, but that is a mistake in the model.
    [GeneratedRegex(@"^pan:1: assertion violated +(?![ -]|.*invalid array index)(.*) \(at depth", RegexOptions.Multiline)]
    private static partial Regex Violation();

    [GeneratedRegex("too small|MEMLIM|out of memory|Search not completed")]
    private static partial Regex Incomplete();
}

/// <summary>The result of a search.</summary>
/// <param name="Violation">The expression of the first assertion that failed; null if all assertions hold.</param>
/// <param name="Output">The report of the search, with the number of states.</param>
internal sealed record SpinResult(string? Violation, string Output)
{
    public bool Holds => Violation is null;
}
