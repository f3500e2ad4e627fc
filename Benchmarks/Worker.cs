using System.Diagnostics;

namespace AspireRedis.Benchmarks;

/// <summary>Starts another instance of this program as a separate client process.</summary>
internal static class Worker
{
    public const string Verb = "worker";

    public static Process Start(ISuite suite, params string[] arguments)
    {
        string[] all = [Verb, suite.Name, .. arguments];
        // This process runs either the program's own executable or `dotnet X.dll`.
        var own = Environment.ProcessPath!;
        if (Path.GetFileNameWithoutExtension(own) == "dotnet")
        {
            all = [typeof(Worker).Assembly.Location, .. all];
        }
        var start = new ProcessStartInfo(own, all) { RedirectStandardOutput = true };
        // A worker lives for seconds. With tiered compilation, it would spend up to half of that time in the compiler.
        start.Environment["DOTNET_TieredCompilation"] = "0";
        return Process.Start(start)!;
    }

    /// <summary>Waits until the worker has succeeded, and returns its output.</summary>
    public static async Task<string> OutputAsync(Process worker)
    {
        var output = await worker.StandardOutput.ReadToEndAsync();
        await worker.WaitForExitAsync();
        using (worker)
        {
            return worker.ExitCode == 0 ? output : throw new InvalidOperationException($"A worker failed with exit code {worker.ExitCode}.");
        }
    }
}
