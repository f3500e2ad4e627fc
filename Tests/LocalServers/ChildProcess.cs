using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using AspireRedis.Hosting.Executables;

namespace AspireRedis.LocalServers;

/// <summary>
/// A child process that can be stopped, killed and suspended. Writes its output to a file. The child exits when the current process does,
/// even if the current process is killed. Unix only. Safe for concurrent use.
/// </summary>
public sealed class ChildProcess : IDisposable
{
    // exec replaces the first shell with the program, so signals to the known process ID reach the program. A second shell, the watchdog,
    // reads from a pipe that only the parent keeps open. It receives a line if the program exits, and end of file if the parent dies.
    private const string Script =
        """
        exec >>"$1" 2>&1 3<&0 </dev/null
        (read -r _ <&3 || kill -9 $$) >/dev/null 2>&1 &
        exec 3<&-
        shift
        exec "$@"
        """;

    private static readonly TimeSpan s_deathBound = TimeSpan.FromSeconds(30);

    // Runs the child in its own session. Otherwise, Ctrl+C would kill the child before the parent can stop its children in the right order.
    private static readonly string? s_setSid = new[] { "/usr/bin/setsid", "/bin/setsid" }.FirstOrDefault(File.Exists);

    private readonly Process _process;
    private readonly StreamWriter _watchdog;
    private readonly Lock _gate = new();
    private int _released;
    private bool _disposed;

    private ChildProcess(Process process, string logFile)
    {
        _process = process;
        _watchdog = process.StandardInput;
        LogFile = logFile;
        Id = process.Id;
    }

    /// <summary>Gets the process ID of the program.</summary>
    public int Id { get; }

    /// <summary>Gets the path of the file that receives standard output and standard error.</summary>
    public string LogFile { get; }

    /// <summary>Gets a value that indicates whether the process has exited.</summary>
    public bool HasExited
    {
        get
        {
            lock (_gate)
            {
                return _disposed || _process.HasExited;
            }
        }
    }

    /// <summary>
    /// Gets the exit code, or 128 plus the signal number if a signal ended the process. Null while the process is running and after
    /// <see cref="Dispose"/>.
    /// </summary>
    public int? ExitCode
    {
        get
        {
            lock (_gate)
            {
                return !_disposed && _process.HasExited ? _process.ExitCode : null;
            }
        }
    }

    /// <summary>Starts a program.</summary>
    /// <param name="fileName">A path, or a name to look up on <c>PATH</c>.</param>
    /// <param name="arguments">The arguments, which are passed on without splitting or expansion.</param>
    /// <param name="logFile">The file to append the output to. It is created if it does not exist; its directory must exist.</param>
    /// <param name="workingDirectory">The working directory, or null for the current one.</param>
    /// <param name="environment">Environment variables to set, or to remove if the value is null. All others are inherited.</param>
    /// <returns>
    /// The running process. If the program cannot be started, the process exits with code 126 or 127 and logs the reason.
    /// </returns>
    /// <exception cref="MissingRequirementException">The operating system is Windows.</exception>
    /// <exception cref="InvalidOperationException">The process could not be started.</exception>
    public static ChildProcess Start(
        string fileName,
        IEnumerable<string> arguments,
        string logFile,
        string? workingDirectory = null,
        IReadOnlyDictionary<string, string?>? environment = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(fileName);
        ArgumentNullException.ThrowIfNull(arguments);
        ArgumentException.ThrowIfNullOrEmpty(logFile);
        Requires.Posix();

        logFile = Path.GetFullPath(logFile);
        environment ??= new Dictionary<string, string?>();
        // A POSIX shell drops variables whose names are not valid in the shell, such as services__orders-api__http__0.
        var beyondShell = environment.Where(v => v.Value is not null && !v.Key.All(c => char.IsAsciiLetterOrDigit(c) || c == '_'))
            .ToArray();
        string[] command = beyondShell.Length == 0
            ? [fileName, .. arguments]
            : ["env", .. beyondShell.Select(v => $"{v.Key}={v.Value}"), fileName, .. arguments];
        string[] shell = ["/bin/sh", "-c", Script, "sh", logFile, .. command];
        if (s_setSid is not null)
        {
            shell = [s_setSid, .. shell];
        }

        var start = new ProcessStartInfo(shell[0], shell[1..]) { RedirectStandardInput = true, WorkingDirectory = workingDirectory ?? "" };
        foreach (var (name, value) in environment)
        {
            start.Environment[name] = value;
        }

        // Creates the log file now, so that an invalid path causes an exception here.
        using (new FileStream(logFile, FileMode.Append, FileAccess.Write, FileShare.ReadWrite))
        {
        }

        var process = new Process { StartInfo = start, EnableRaisingEvents = true };
        try
        {
            process.Start();
        }
        catch (Win32Exception e)
        {
            process.Dispose();
            throw new InvalidOperationException($"Could not start {fileName}: {e.Message}", e);
        }

        var child = new ChildProcess(process, logFile);
        process.Exited += (_, _) => child.ReleaseWatchdog();
        if (process.HasExited)
        {
            child.ReleaseWatchdog();
        }

        return child;
    }

    /// <summary>Returns the end of the log.</summary>
    /// <param name="maximum">The maximum number of bytes. Default 4096.</param>
    /// <returns>The text, or an empty string if there is none.</returns>
    public string LogTail(int maximum = 4096) => ReadTail(LogFile, maximum);

    /// <summary>Returns the end of a text file, even if another process is writing to it.</summary>
    /// <param name="path">The path of the file.</param>
    /// <param name="maximum">The maximum number of bytes.</param>
    /// <returns>The text, or an empty string if the file does not exist.</returns>
    public static string ReadTail(string path, int maximum)
    {
        try
        {
            using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            file.Seek(-Math.Min(file.Length, maximum), SeekOrigin.End);
            using var reader = new StreamReader(file, Encoding.UTF8);
            return reader.ReadToEnd();
        }
        catch (IOException)
        {
            return "";
        }
    }

    /// <summary>Sends SIGKILL and waits until the process has exited. Does nothing if it already has.</summary>
    /// <exception cref="TimeoutException">The process still exists after 30 s.</exception>
    public void Kill()
    {
        lock (_gate)
        {
            if (_disposed || _process.HasExited)
            {
                return;
            }

            // Also kills child processes. Otherwise, a Redis process that is saving a snapshot would keep writing to a directory that is
            // about to be deleted. Signals the process group if there is one, because .NET reads the state of every thread on the machine
            // to find the children.
            _process.Kill(entireProcessTree: !UnixSignal.Send(-Id, UnixSignal.Kill));
            if (!_process.WaitForExit(s_deathBound))
            {
                throw new TimeoutException($"Process {Id} still exists {s_deathBound.TotalSeconds} s after SIGKILL.");
            }
        }
    }

    /// <summary>
    /// Suspends the process with SIGSTOP. Its sockets stay open, but it does not respond. Does nothing if the process has exited. Call this
    /// method only after the program has produced output or answered a request. Before that, its watchdog may not be running, and the
    /// program could outlive the current process.
    /// </summary>
    public void Freeze() => Signal(UnixSignal.Stop);

    /// <summary>Resumes a suspended process with SIGCONT. Does nothing if it has exited.</summary>
    public void Thaw() => Signal(UnixSignal.Continue);

    /// <summary>
    /// Resumes the process if it is suspended, sends SIGTERM and waits until it exits. Sends SIGKILL after the time limit.
    /// </summary>
    /// <param name="bound">The time limit before SIGKILL.</param>
    /// <param name="repeatAfter">
    /// The time after which to send SIGTERM again, for programs that may ignore the first one. Null to send it only once.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation does not send SIGKILL.</param>
    /// <returns>true if the process exited on its own; false if it was killed.</returns>
    public async Task<bool> StopAsync(TimeSpan bound, TimeSpan? repeatAfter = null, CancellationToken cancellationToken = default)
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            Signal(UnixSignal.Terminate);
            // A suspended process does not handle SIGTERM until it is resumed.
            Signal(UnixSignal.Continue);
            var left = bound - clock.Elapsed;
            var wait = repeatAfter is { } repeat && repeat < left ? repeat : left;
            try
            {
                await WaitForExitAsync(wait > TimeSpan.Zero ? wait : TimeSpan.Zero, cancellationToken);
                return true;
            }
            catch (TimeoutException) when (clock.Elapsed >= bound)
            {
                Kill();
                return false;
            }
            catch (TimeoutException)
            {
                // Send SIGTERM again.
            }
        }
    }

    /// <summary>Waits until the process has exited.</summary>
    /// <param name="bound">The time limit.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>A task that completes when the process has exited.</returns>
    /// <exception cref="TimeoutException">The process did not exit within the time limit.</exception>
    public async Task WaitForExitAsync(TimeSpan bound, CancellationToken cancellationToken = default)
    {
        if (HasExited)
        {
            return;
        }

        await _process.WaitForExitAsync(cancellationToken).WaitAsync(bound, cancellationToken);
    }

    /// <summary>Kills the process if it is running, and releases its resources. Keeps the log file.</summary>
    public void Dispose()
    {
        Kill();
        lock (_gate)
        {
            if (!_disposed)
            {
                _disposed = true;
                _process.Dispose();
            }
        }
    }

    private void Signal(int signal)
    {
        lock (_gate)
        {
            // The operating system does not reuse the process ID until the parent has observed the exit.
            if (!_disposed && !_process.HasExited)
            {
                UnixSignal.Send(Id, signal);
            }
        }
    }

    // Must not take a lock. Process raises this event while it holds an internal lock that its other members need, so a lock here could
    // cause a deadlock.
    private void ReleaseWatchdog()
    {
        if (Interlocked.Exchange(ref _released, 1) != 0)
        {
            return;
        }

        try
        {
            _watchdog.Write('\n');
            _watchdog.Dispose();
        }
        catch (IOException)
        {
            // The watchdog has already exited.
        }
    }
}
