using System.ComponentModel;
using System.Diagnostics;

namespace AspireRedis.Topology.Tests.Support;

internal static class ProcessTable
{
    /// <summary>
    /// Returns whether a process is running. Returns false for a process that has exited but is still in the process table.
    /// </summary>
    public static bool Exists(int id)
    {
        try
        {
            return !File.ReadAllText($"/proc/{id}/stat").Split(") ")[^1].StartsWith('Z');
        }
        catch (IOException)
        {
            // The process does not exist, or the system has no /proc.
        }

        try
        {
            using var process = Process.GetProcessById(id);
            return !OperatingSystem.IsLinux() && !process.HasExited;
        }
        catch (Exception e) when (e is ArgumentException or Win32Exception or InvalidOperationException)
        {
            return false;
        }
    }
}
