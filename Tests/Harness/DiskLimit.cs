using System.Globalization;
using System.Runtime.InteropServices;
using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>
/// Simulates a full disk for one process by lowering its file size limit (RLIMIT_FSIZE). The Redis server can no longer write to its
/// append-only file. Works without root privileges. Linux only.
/// </summary>
public static partial class DiskLimit
{
    private const int FileSize = 1;
    private const int FileSizeSignal = 25;

    /// <summary>
    /// Makes child processes ignore SIGXFSZ. Call this method before you start the process to limit. Otherwise, the signal kills the
    /// process, whereas a full disk only makes its writes fail.
    /// </summary>
    public static void PrepareForChildren()
    {
        Requires.Linux();
        if (IgnoreSignal(FileSizeSignal, 1) == -1)
        {
            throw new InvalidOperationException($"Could not ignore SIGXFSZ: error {Marshal.GetLastPInvokeError()}.");
        }
    }

    /// <summary>Makes all further file writes by the process fail.</summary>
    /// <exception cref="InvalidOperationException">The process has exited, or does not ignore SIGXFSZ.</exception>
    public static void Fill(int processId)
    {
        var ignored = File.ReadLines(string.Create(CultureInfo.InvariantCulture, $"/proc/{processId}/status"))
            .First(l => l.StartsWith("SigIgn:", StringComparison.Ordinal));
        if ((ulong.Parse(ignored.AsSpan("SigIgn:".Length).Trim(), NumberStyles.HexNumber,
            CultureInfo.InvariantCulture) >> (FileSizeSignal - 1) & 1) == 0)
        {
            throw new InvalidOperationException(
                $"Process {processId} was started before {nameof(PrepareForChildren)} was called, so SIGXFSZ would kill it.");
        }

        // Changes only the soft limit, because raising a lowered hard limit again requires root privileges.
        Set(processId, limits => limits with { Soft = 1 });
    }

    /// <summary>Allows the process to write again. Does nothing if the process has exited.</summary>
    public static void Free(int processId)
    {
        try
        {
            Set(processId, limits => limits with { Soft = limits.Hard });
        }
        catch (InvalidOperationException) when (!Directory.Exists(string.Create(CultureInfo.InvariantCulture, $"/proc/{processId}")))
        {
            // The process has exited.
        }
    }

    private static unsafe void Set(int processId, Func<Limits, Limits> change)
    {
        Limits limits;
        var failed = ChangeLimit(processId, FileSize, null, &limits) != 0;
        if (!failed)
        {
            limits = change(limits);
            failed = ChangeLimit(processId, FileSize, &limits, null) != 0;
        }

        if (failed)
        {
            throw new InvalidOperationException($"Could not set the limit of process {processId}: error {Marshal.GetLastPInvokeError()}.");
        }
    }

    [LibraryImport("libc", EntryPoint = "prlimit", SetLastError = true)]
    private static unsafe partial int ChangeLimit(int pid, int resource, Limits* now, Limits* before);

    [LibraryImport("libc", EntryPoint = "signal", SetLastError = true)]
    private static partial nint IgnoreSignal(int signal, nint handler);

    [StructLayout(LayoutKind.Sequential)]
    private record struct Limits(long Soft, long Hard);
}
