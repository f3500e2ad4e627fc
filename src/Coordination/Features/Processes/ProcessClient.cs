using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Reads and repairs processes. It knows the process types that the application has added to one deployment.</summary>
internal sealed class ProcessClient : IProcesses
{
    private const int MinPollMilliseconds = 10;
    private const int MaxPollMilliseconds = 500;

    private readonly RedisStore _records;

    /// <exception cref="InvalidOperationException">A declaration is invalid.</exception>
    public ProcessClient(RedisStore records, IEnumerable<ProcessDefinition> definitions)
    {
        _records = records;
        All = [.. definitions.Select(definition => new ProcessWriter(records, definition))];
    }

    public IReadOnlyList<ProcessWriter> All { get; }

    public ProcessWriter WriterOf<T>() => WriterOf(_records.Records.Of<T>());

    /// <exception cref="InvalidOperationException">The application has not added the process.</exception>
    public ProcessWriter WriterOf(RecordType state)
        => All.FirstOrDefault(writer => writer.State == state)
            ?? throw Misuse.Create($"{state.Schema.Json.Type} is not the state of a process. Call AddProcess for it.");

    public async Task<ProcessInfo<T>?> GetAsync<T>(string id, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentException.ThrowIfNullOrEmpty(id);
        var process = await WriterOf<T>().Store.GetAsync(id, cancellationToken).ConfigureAwait(false);
        var state = await _records.GetAsync<T>(id, cancellationToken).ConfigureAwait(false);
        return process is null || state is null ? null : new ProcessInfo<T>(process, state);
    }

    public async IAsyncEnumerable<ProcessInfo<T>> WatchAsync<T>(
        string id,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        ProcessInfo<T>? last = null;
        var pause = 0;
        while (last is not { HasEnded: true })
        {
            // This uses the real clock, so that a test with a fake one can watch too.
            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
            pause = Math.Clamp(2 * pause, MinPollMilliseconds, MaxPollMilliseconds);

            var current = await ReadAsync().ConfigureAwait(false);
            if (VersionOf(current) == VersionOf(last))
            {
                continue;
            }

            if (current is null)
            {
                yield break;
            }

            yield return current;
            last = current;
            pause = MinPollMilliseconds;
        }

        static (string?, int?, ProcessEntry?, CancellationStatus?) VersionOf(ProcessInfo? process)
            => (process?.Record.Tag, process?.Record.Visit, process?.Timeline[^1], process?.Cancellation);

        async Task<ProcessInfo<T>?> ReadAsync()
        {
            try
            {
                return await GetAsync<T>(id, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (RedisFailure.IsOutage(e))
            {
                return last;
            }
        }
    }

    public Task<Page<ProcessInfo>> ListAsync<T>(
        ProcessStatus status,
        string? stepName = null,
        string? cursor = null,
        CancellationToken cancellationToken = default)
        where T : class
        => WriterOf<T>().Store.ListAsync(status, stepName, cursor, cancellationToken);

    public Task RetryAsync(ProcessInfo process, CancellationToken cancellationToken = default)
        => RepairAsync(process, ProcessRepair.Retry, cancellationToken);

    public Task SkipAsync(ProcessInfo process, CancellationToken cancellationToken = default)
        => RepairAsync(process, ProcessRepair.Skip, cancellationToken);

    public Task AbortAsync(ProcessInfo process, CancellationToken cancellationToken = default)
        => RepairAsync(process, ProcessRepair.Abort, cancellationToken);

    public Task<int> RepairAllAsync<T>(
        ProcessRepair repair,
        ProcessStatus status,
        string? stepName = null,
        CancellationToken cancellationToken = default)
        where T : class
        => WriterOf<T>().Store.RepairAllAsync(repair, status, stepName, cancellationToken);

    private Task RepairAsync(ProcessInfo process, ProcessRepair repair, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(process);
        var store = All.First(writer => writer.Definition.Name == process.Name).Store;
        return store.RepairAsync(process.Id, process.Position, repair, cancellationToken);
    }
}
