using System.Globalization;
using System.Security.Cryptography;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using SharpFuzz;

namespace AspireRedis.Fuzzing.Running;

/// <summary>
/// Runs targets under afl-fuzz, which modifies inputs at random and keeps those that execute new code paths. The targets run in an
/// instrumented copy of our assemblies. See https://github.com/Metalnem/sharpfuzz and https://aflplus.plus.
/// </summary>
internal sealed class Afl : IDisposable
{
    /// <summary>The maximum heap size while a target parses an input, in bytes.</summary>
    public const long HeapLimit = 512L << 20;

    /// <summary>
    /// The maximum number of characters from a target's output to include in a report. A stack overflow prints much more.
    /// </summary>
    private const int MaxOutput = 4000;

    /// <summary>
    /// The maximum number of failed inputs in a report. Further inputs often fail for the same reason, so run the fuzzer again after a fix.
    /// </summary>
    private const int MaxFindings = 10;

    /// <summary>The time after which an input counts as a hang. It is long, because test machines are often busy.</summary>
    private static readonly TimeSpan s_hang = TimeSpan.FromSeconds(20);

    private static readonly string s_program = typeof(Afl).Assembly.GetName().Name + ".dll";

    private readonly TemporaryDirectory _directory = new();

    private Afl()
    {
    }

    private string Binaries => Path.Combine(_directory.Path, "bin");

    /// <summary>Returns a seed that differs in each run.</summary>
    public static int NewSeed() => (int)(DateTimeOffset.UtcNow.ToUnixTimeSeconds() % int.MaxValue);

    /// <summary>Copies the program and instruments its assemblies.</summary>
    public static Afl Prepare()
    {
        var afl = new Afl();
        Copy(AppContext.BaseDirectory, afl.Binaries);
        foreach (var assembly in FuzzTargets.Assemblies)
        {
            Fuzzer.Instrument(Path.Combine(afl.Binaries, Path.GetFileName(assembly.Location)), _ => true, Options.Value);
        }
        return afl;
    }

    /// <summary>Fuzzes a target.</summary>
    /// <param name="target">The target.</param>
    /// <param name="duration">How long to run, excluding startup.</param>
    /// <param name="seed">The random seed.</param>
    public async Task<FuzzResult> RunAsync(IFuzzTarget target, TimeSpan duration, int seed)
    {
        var output = Path.Combine(_directory.Path, target.Name);
        var log = $"{output}.log";
        using var process = ChildProcess.Start("afl-fuzz",
            [
                "-i", Path.Combine(AppContext.BaseDirectory, "Corpus", target.Name), "-o", output,
                "-V", Number(Math.Ceiling(duration.TotalSeconds)), "-s", Number(seed), "-t", Number(s_hang.TotalMilliseconds), "-G", "4096",
                "--", "dotnet", Path.Combine(Binaries, s_program), Program.Fuzz, Program.Under, target.Name,
            ],
            log, environment: new Dictionary<string, string?>
            {
                // Disables checks that apply only to native programs, the binding to a CPU core, and the check for core dumps.
                ["AFL_SKIP_BIN_CHECK"] = "1", ["AFL_NO_AFFINITY"] = "1", ["AFL_SKIP_CPUFREQ"] = "1", ["AFL_NO_UI"] = "1",
                ["AFL_I_DONT_CARE_ABOUT_MISSING_CRASHES"] = "1", ["AFL_FORKSRV_INIT_TMOUT"] = "120000",
                ["DOTNET_GCHeapHardLimit"] = HeapLimit.ToString("x", CultureInfo.InvariantCulture), ["DOTNET_gcConcurrent"] = "0",
                ["DOTNET_DbgEnableMiniDump"] = "0",
                // afl-fuzz kills the target at the end, so its temporary files are not deleted. In this directory, they are deleted
                // together with it.
                ["TMPDIR"] = _directory.Path,
            });
        await process.WaitForExitAsync(duration + TimeSpan.FromMinutes(5));

        output = Path.Combine(output, "default");
        var inputs = Directory.Exists(Path.Combine(output, "crashes"))
            ? Directory.GetFiles(Path.Combine(output, "crashes"), "id*").Concat(Directory.GetFiles(Path.Combine(output, "hangs"), "id*"))
                .ToList()
            : [];
        if (process.ExitCode != 0)
        {
            // If the process hangs or crashes, for example because of a stack overflow, afl-fuzz also exits. This file then contains the
            // last input.
            var current = Path.Combine(output, ".cur_input");
            if (new FileInfo(current) is not { Exists: true, Length: > 0 })
            {
                throw new InvalidOperationException($"afl-fuzz exited with code {process.ExitCode}:\n{process.LogTail()}");
            }
            inputs.Add(current);
        }
        var findings = new List<Finding>();
        foreach (var input in inputs.Take(MaxFindings))
        {
            var finding = await ReplayAsync(target, input);
            // If the input fails only after certain other inputs, there is no output.
            findings.Add(finding.Output.Length > 0 ? finding : finding with
            {
                Output = $"This input alone does not cause a failure. Output of afl-fuzz:\n{process.LogTail()}",
            });
        }
        var statistics = File.Exists(Path.Combine(output, "fuzzer_stats"))
            ? (await File.ReadAllLinesAsync(Path.Combine(output, "fuzzer_stats"))).Select(line => line.Split(':', 2, StringSplitOptions.TrimEntries))
                .ToDictionary(pair => pair[0], pair => pair[1])
            : [];
        return new FuzzResult(target.Name, seed, long.Parse(statistics.GetValueOrDefault("execs_done", "0"), CultureInfo.InvariantCulture),
            int.Parse(statistics.GetValueOrDefault("corpus_count", "0"), CultureInfo.InvariantCulture),
            // Reports only one input for each place in the code that fails.
            [.. findings.DistinctBy(f => f.Place)]);
    }

    public void Dispose() => _directory.Dispose();

    /// <summary>Parses an input again in a new process, and keeps the input and the output in <c>artifacts/fuzz</c>.</summary>
    private static async Task<Finding> ReplayAsync(IFuzzTarget target, string input)
    {
        var folder = Directory.CreateDirectory(Path.Combine(Repository.Root, "artifacts", "fuzz", target.Name)).FullName;
        var hash = Convert.ToHexStringLower(SHA256.HashData(await File.ReadAllBytesAsync(input)))[..12];
        var kept = Path.Combine(folder, hash);
        File.Copy(input, kept, overwrite: true);
        var log = $"{kept}.log";
        File.Delete(log);
        using var process = ChildProcess.Start("dotnet",
            [Path.Combine(AppContext.BaseDirectory, s_program), Program.Fuzz, Program.Replay, target.Name, kept], log,
            environment: new Dictionary<string, string?>
            {
                ["DOTNET_GCHeapHardLimit"] = HeapLimit.ToString("x", CultureInfo.InvariantCulture), ["DOTNET_DbgEnableMiniDump"] = "0",
            });
        try
        {
            await process.WaitForExitAsync(s_hang);
        }
        catch (TimeoutException)
        {
            return new Finding(kept, target.Name, $"The target did not exit within {s_hang.TotalSeconds} s.");
        }
        var said = await File.ReadAllTextAsync(log);
        return new Finding(kept, target.Name, said.Length > MaxOutput ? said[..MaxOutput] : said);
    }

    private static void Copy(string from, string to)
    {
        foreach (var file in Directory.EnumerateFiles(from, "*", SearchOption.AllDirectories))
        {
            var copy = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.Copy(file, copy);
        }
    }

    private static string Number(double number) => number.ToString("0", CultureInfo.InvariantCulture);
}
