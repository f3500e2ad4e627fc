using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Runs a service under test as a child process, so that tests can kill it. The service never outlives the test run.</summary>
public sealed class ServiceProcess : RunningService
{
    private static readonly TimeSpan s_stopBound = TimeSpan.FromSeconds(60);

    private readonly ChildProcess _child;
    private readonly bool _deleteLog;

    private ServiceProcess(string name, ChildProcess child, bool deleteLog)
        : base(name)
    {
        _child = child;
        _deleteLog = deleteLog;
    }

    public int ProcessId => _child.Id;

    public override bool HasExited => _child.HasExited;

    public override int? ExitCode => _child.ExitCode;

    /// <summary>Gets the path of the file that receives standard output and standard error.</summary>
    public string LogFile => _child.LogFile;

    /// <summary>Gets the last 64 KiB of <see cref="LogFile"/>.</summary>
    public override string Output => _child.LogTail(64 * 1024);

    /// <summary>Starts a built .NET program: <c>dotnet X.dll</c>.</summary>
    public static ServiceProcess StartDotNet(
        string dll, IReadOnlyDictionary<string, string?>? environment = null, IEnumerable<string>? arguments = null,
        string? logFile = null) =>
        // The SDK sets DOTNET_HOST_PATH for tests. It makes the service use the same runtime.
        Start(
            Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") is { Length: > 0 } host ? host : "dotnet",
            [dll, .. arguments ?? []],
            environment,
            logFile,
            Path.GetFileNameWithoutExtension(dll),
            // The service reads its appsettings files from the working directory.
            Path.GetDirectoryName(Path.GetFullPath(dll)));

    /// <summary>
    /// Starts a program. Removes environment variables whose value is null. If no log file is given, writes the output to a temporary file
    /// that is deleted on disposal.
    /// </summary>
    public static ServiceProcess Start(
        string fileName,
        IEnumerable<string> arguments,
        IReadOnlyDictionary<string, string?>? environment = null,
        string? logFile = null,
        string? name = null,
        string? workingDirectory = null)
    {
        var child = ChildProcess.Start(fileName, arguments, logFile ?? Path.GetTempFileName(), workingDirectory, environment);
        return new ServiceProcess(name ?? Path.GetFileName(fileName), child, deleteLog: logFile is null);
    }

    /// <summary>Sends SIGKILL and waits until the process has exited.</summary>
    public void Kill() => _child.Kill();

    /// <summary>Suspends the process with SIGSTOP.</summary>
    public void Freeze() => _child.Freeze();

    /// <summary>Resumes the process with SIGCONT.</summary>
    public void Thaw() => _child.Thaw();

    /// <summary>
    /// Sends SIGTERM and waits until the process exits. After the time limit, kills the process and throws an exception with its last
    /// output.
    /// </summary>
    /// <returns>The exit code.</returns>
    public async Task<int> StopAsync(TimeSpan? bound = null, CancellationToken cancellationToken = default)
    {
        var limit = bound ?? s_stopBound;
        return await _child.StopAsync(limit, cancellationToken: cancellationToken)
            ? _child.ExitCode!.Value
            : throw new TimeoutException(WithOutput($"{Name} did not exit within {limit.TotalSeconds} s after SIGTERM and was killed."));
    }

    /// <summary>Waits until the process exits on its own.</summary>
    /// <returns>The exit code.</returns>
    public async Task<int> WaitForExitAsync(TimeSpan? bound = null, CancellationToken cancellationToken = default)
    {
        var limit = bound ?? s_stopBound;
        try
        {
            await _child.WaitForExitAsync(limit, cancellationToken);
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException(WithOutput($"{Name} did not exit within {limit.TotalSeconds} s."), e);
        }

        return _child.ExitCode!.Value;
    }

    /// <summary>Kills the service if it is still running. To test for a clean exit, call <see cref="StopAsync"/> first.</summary>
    public override ValueTask DisposeAsync()
    {
        _child.Dispose();
        if (_deleteLog)
        {
            File.Delete(LogFile);
        }

        return ValueTask.CompletedTask;
    }
}
