using System.Runtime.InteropServices;
using AspireRedis.Coordination;
using AspireRedis.LocalServers;

namespace AspireRedis.Chaos;

/// <summary>Runs a program in a new directory, and keeps the directory unless the program succeeds. Handles SIGINT and SIGTERM.</summary>
internal static class KeptDirectory
{
    /// <summary>
    /// Returns the exit code: 0 for success, 1 for a broken guarantee or an aborted run, and 130 after SIGINT or SIGTERM.
    /// </summary>
    /// <param name="prefix">The prefix of the directory name.</param>
    /// <param name="run">
    /// The program. It receives the directory and a cancellation token, and returns whether all guarantees were kept.
    /// </param>
    public static async Task<int> RunAsync(string prefix, Func<string, CancellationToken, Task<bool>> run)
    {
        using var stopping = new CancellationTokenSource();
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        var directory = Directory.CreateTempSubdirectory(prefix).FullName;
        var keep = true;
        try
        {
            keep = !await run(directory, stopping.Token);
            return keep ? 1 : 0;
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // A run is often stopped because it takes too long, and only its logs can explain why.
            Console.Error.WriteLine($"Stopped. Data and logs are kept in {directory}");
            return 130;
        }
        catch (Exception e) when (e is TimeoutException or InvalidOperationException or StopWaitingException or HttpRequestException
            or SwitchoverException)
        {
            Console.Error.WriteLine($"{e.Message}\nData and logs are kept in {directory}");
            return 1;
        }
        finally
        {
            if (!keep)
            {
                Directory.Delete(directory, recursive: true);
            }
        }

        void Stop(PosixSignalContext signal)
        {
            // Prevents the default action, which would end the current process before its children.
            signal.Cancel = true;
            stopping.Cancel();
        }
    }
}
