namespace AspireRedis.Benchmarks.Growth;

/// <summary>Counts the calls of handlers, so that a workload can wait for them without commands of its own.</summary>
internal sealed class Tally
{
    private TaskCompletionSource _reached = new();
    private int _missing;

    /// <summary>Returns a task that completes after a number of further calls.</summary>
    public Task Expect(int calls)
    {
        _reached = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Volatile.Write(ref _missing, calls);
        return _reached.Task;
    }

    public void Add()
    {
        if (Interlocked.Decrement(ref _missing) == 0)
        {
            _reached.SetResult();
        }
    }
}
