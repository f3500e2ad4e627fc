using System.Globalization;
using AspireRedis.Chaos.Checking;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Counting;

namespace AspireRedis.Chaos.Load;

/// <summary>Runs a process that increments counters. Each start gets new counters, so only one process writes each.</summary>
/// <param name="name">The name in the simulated network.</param>
/// <param name="logDirectory">The directory for the output of the processes.</param>
/// <param name="partitions">The number of partitions. Each process has one counter in each.</param>
/// <param name="durability">The durability level of the writes.</param>
internal sealed class CounterClient(string name, string logDirectory, int partitions, Durability durability)
    : IAsyncDisposable
{
    private readonly List<string> _runs = [];
    private ServiceProcess? _process;

    public string Name => name;

    public int? ProcessId => _process is { HasExited: false } process ? process.ProcessId : null;

    /// <summary>Gets a description of the first unexpected exit, or null if there was none.</summary>
    public string? Crash { get; private set; }

    public void Start(string connectionString)
    {
        var run = $"{name}.{_runs.Count + 1}";
        _runs.Add(run);
        _process = PuppetProcess.Start("count", [run, connectionString, $"{partitions}", $"{durability}"], LogOf(run));
    }

    /// <summary>Waits until a call for each counter has ended, with or without success.</summary>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    public Task UntilEachWasTriedAsync(CancellationToken cancellationToken)
        => UntilEachHasCallAsync(position: 0, _ => true, "has tried each counter", cancellationToken);

    /// <summary>Waits until each counter gets another acknowledged value. Does nothing if the client is stopped.</summary>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    public Task UntilCountingAsync(CancellationToken cancellationToken)
    {
        if (_process is null)
        {
            return Task.CompletedTask;
        }

        var position = new FileInfo(_process.LogFile).Length;
        return UntilEachHasCallAsync(position, call => call.Value is not null, "increments each counter", cancellationToken);
    }

    /// <summary>Returns the history of each counter that this client has had. Stop the client first.</summary>
    public async Task<List<CounterValues>> ReadHistoriesAsync(Counters stored)
    {
        List<CounterValues> histories = [];
        foreach (var run in _runs)
        {
            var calls = ReadCalls(run, position: 0).ToLookup(call => call.Id, call => call.Value);
            foreach (var id in Counters.IdsOf(run, partitions))
            {
                histories.Add(new CounterValues(id, [.. calls[id].OfType<long>()], await stored.ReadAsync(id)));
            }
        }

        return histories;
    }

    /// <summary>Kills the process if it is running. The client can be started again.</summary>
    public async Task StopAsync()
    {
        if (_process is not { } process)
        {
            return;
        }

        if (process.HasExited)
        {
            Crash ??= $"{name} exited unexpectedly with code {process.ExitCode}; see {process.LogFile}";
        }

        _process = null;
        await process.DisposeAsync();
    }

    public ValueTask DisposeAsync() => new(StopAsync());

    private string LogOf(string run) => Path.Combine(logDirectory, $"{run}.log");

    private Task UntilEachHasCallAsync(long position, Func<Call, bool> matches, string what, CancellationToken cancellationToken)
    {
        var run = _runs[^1];
        return Poll.UntilAsync(_ => Task.FromResult(FindMissing()), LocalDeployment.DefaultBound, $"{run} {what}", cancellationToken);

        string? FindMissing()
        {
            var found = ReadCalls(run, position).Where(matches).Select(call => call.Id);
            return Counters.IdsOf(run, partitions).Except(found).Select(id => $"{id} has no such call").FirstOrDefault();
        }
    }

    private IEnumerable<Call> ReadCalls(string run, long position)
    {
        using var file = new FileStream(LogOf(run), FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        file.Position = position;
        using var reader = new StreamReader(file);
        while (reader.ReadLine() is { } line)
        {
            switch (line.Split(' '))
            {
                case [CountCommand.Acknowledged, var id, var value, _]:
                    yield return new Call(id, long.Parse(value, CultureInfo.InvariantCulture));
                    break;
                case [CountCommand.Failed, var id, _, _]:
                    yield return new Call(id, Value: null);
                    break;
            }
        }
    }

    /// <param name="Id">The id of the counter.</param>
    /// <param name="Value">The acknowledged value; null if the call failed.</param>
    private sealed record Call(string Id, long? Value);
}
