using System.Diagnostics;
using System.Globalization;
using System.Text.Json;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Runs the npm package <c>bullmq</c> for comparison, on the same Redis server.</summary>
internal static class BullMq
{
    private const string Driver = "bullmq.mjs";
    private static readonly string[] s_packages = ["bullmq@6.9.14", "ioredis@6.2.0"];
    private static readonly TimeSpan s_warmUp = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    /// <summary>Returns the result, or null if npm packages cannot be installed on this machine.</summary>
    public static Task<PeerResult?> RunAsync(int port, int jobs, TimeSpan window)
        => WithPackagesAsync(async folder =>
        {
            var rate = JsonSerializer.Deserialize<double>(await NodeAsync(folder, "drain", port, jobs));
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"  bullmq drain of {jobs:N0}: {rate:N0}/s"));

            var warmUp = (int)(s_warmUp.TotalSeconds * StreamDelivery.PerSecond);
            var count = warmUp + (int)(window.TotalSeconds * StreamDelivery.PerSecond);
            using var worker = await StartWorkerAsync(folder, "work", port, count);
            await NodeAsync(folder, "add", port, count, StreamDelivery.PerSecond);
            var times = JsonSerializer.Deserialize<double[]>(await OutputAsync(worker))!;
            return new PeerResult(rate, [.. times.Skip(warmUp)]);
        });

    /// <summary>Returns the jobs per second of each round after a warm-up, with the work of <see cref="CommittingDrain"/>.</summary>
    /// <returns>null if npm packages cannot be installed on this machine.</returns>
    public static Task<double[]?> RunCommittingAsync(int port, int jobs, int rounds)
        => WithPackagesAsync(async folder =>
        {
            var output = await NodeAsync(folder, "commit", port, jobs, rounds, CommittingDrain.Concurrency, CommittingDrain.Accounts);
            Console.WriteLine($"  bullmq drain of {jobs:N0} with a write each: {output.Trim()}");
            return JsonSerializer.Deserialize<double[]>(output)!;
        });

    /// <summary>
    /// Returns how many milliseconds late delayed jobs start, and the result of <paramref name="measureIdle"/>, which runs while a worker
    /// waits for a job. Returns null if npm packages cannot be installed on this machine.
    /// </summary>
    public static Task<DelayedResult?> RunDelayedAsync(int port, int jobs, Func<Task<double>> measureIdle)
        => WithPackagesAsync(async folder =>
        {
            using var worker = await StartWorkerAsync(folder, "idle", port, 1);
            var idle = await measureIdle();
            worker.Kill();
            return new DelayedResult(JsonSerializer.Deserialize<double[]>(await NodeAsync(folder, "delayed", port, jobs))!, idle);
        });

    private static async Task<T?> WithPackagesAsync<T>(Func<string, Task<T>> measure)
        where T : class
    {
        var folder = Directory.CreateTempSubdirectory("aspire-redis-bullmq-").FullName;
        try
        {
            return await NpmPeer.InstallAsync(folder, Path.Combine(AppContext.BaseDirectory, "Streams", Driver), s_packages)
                ? await measure(folder) : null;
        }
        finally
        {
            Directory.Delete(folder, recursive: true);
        }
    }

    private static async Task<Process> StartWorkerAsync(string folder, string mode, params int[] arguments)
    {
        var worker = Start(folder, mode, arguments);
        return await worker.StandardOutput.ReadLineAsync() == "ready" ? worker
            : throw new InvalidOperationException("The bullmq worker did not start.");
    }

    private static async Task<string> NodeAsync(string folder, string mode, params int[] arguments)
    {
        using var process = Start(folder, mode, arguments);
        return await OutputAsync(process);
    }

    private static Process Start(string folder, string mode, params int[] arguments)
        => Process.Start(new ProcessStartInfo(
            "node", [Path.Combine(folder, Driver), mode, .. arguments.Select(a => a.ToString(CultureInfo.InvariantCulture))])
        {
            RedirectStandardOutput = true,
        })!;

    private static async Task<string> OutputAsync(Process process)
    {
        try
        {
            using var deadline = new CancellationTokenSource(s_bound);
            var output = await process.StandardOutput.ReadToEndAsync(deadline.Token);
            await process.WaitForExitAsync(deadline.Token);
            return process.ExitCode == 0 ? output : throw new InvalidOperationException($"node failed with exit code {process.ExitCode}.");
        }
        finally
        {
            process.Kill();
        }
    }
}

/// <summary>Contains the number of jobs per second, and the times from append to handler in milliseconds.</summary>
internal sealed record PeerResult(double Rate, IReadOnlyList<double> Delivery);

/// <summary>Contains how many milliseconds late the jobs start, and the number of commands per second while idle.</summary>
internal sealed record DelayedResult(IReadOnlyList<double> Delays, double IdleCommands);
