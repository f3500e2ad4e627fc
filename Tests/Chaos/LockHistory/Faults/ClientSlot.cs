using AspireRedis.Harness;

namespace AspireRedis.Chaos.LockHistory.Faults;

/// <summary>A slot for a client process. After the process is killed, the slot gets a new process with a new name.</summary>
/// <param name="number">The number of the slot.</param>
/// <param name="command">The command of <c>Tests/Puppet</c>.</param>
/// <param name="arguments">A function that returns the command's arguments for the name of a process.</param>
/// <param name="directory">The directory for the logs.</param>
internal sealed class ClientSlot(int number, string command, Func<string, string[]> arguments, string directory) : IAsyncDisposable
{
    private static readonly TimeSpan s_startBound = TimeSpan.FromSeconds(60);

    private int _generation;
    private volatile ServiceProcess? _process;

    /// <summary>Gets the current process's name in the history.</summary>
    public string Name => $"c{number}.{_generation}";

    public ServiceProcess Process => _process ?? throw new InvalidOperationException("The client process has not been started.");

    /// <summary>Gets the id of the current process; null if none is running.</summary>
    public int? ProcessId => _process is { HasExited: false } process ? process.ProcessId : null;

    /// <summary>Gets the name of the slot in a simulated network.</summary>
    public string NetworkName => $"client-{number}";

    public async Task StartAsync(LiveHistory history, CancellationToken cancellationToken)
    {
        if (_process is not null)
        {
            await _process.DisposeAsync();
        }
        _generation++;
        _process = PuppetProcess.Start(command, arguments(Name), Path.Combine(directory, $"{Name}.log"));
        await Eventually.TrueAsync(
            () => _process.HasExited ? throw new InvalidOperationException(_process.Output) : history.HasStarted(Name),
            $"client {Name} has started", s_startBound, cancellationToken);
    }

    /// <summary>Suspends the process, and waits until all its threads have stopped.</summary>
    public async Task FreezeAsync(CancellationToken cancellationToken)
    {
        Process.Freeze();
        await Eventually.TrueAsync(
            () => Process.HasExited || Directory.EnumerateDirectories($"/proc/{Process.ProcessId}/task").All(IsStopped),
            $"client {Name} is suspended", cancellationToken: cancellationToken);
    }

    public ValueTask DisposeAsync() => _process?.DisposeAsync() ?? ValueTask.CompletedTask;

    // The format is "pid (name) state ...". The name may contain spaces and parentheses.
    private static bool IsStopped(string task)
    {
        var stat = File.ReadAllText(Path.Combine(task, "stat"));
        return stat[stat.LastIndexOf(')') + 2] is 'T' or 'Z';
    }
}
