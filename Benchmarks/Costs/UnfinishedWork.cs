namespace AspireRedis.Costs;

/// <summary>Counts the operations whose handler or step has not run yet. Safe for concurrent use.</summary>
internal sealed class UnfinishedWork
{
    private static readonly TimeSpan s_maxWait = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private TaskCompletionSource? _shrunk;
    private int _count;
    private int _wakeAt;

    public void Begin()
    {
        lock (_lock)
        {
            _count++;
        }
    }

    public void End()
    {
        lock (_lock)
        {
            _count--;
            if (_count <= _wakeAt)
            {
                _shrunk?.SetResult();
                _shrunk = null;
            }
        }
    }

    /// <summary>Returns at once if the count is within the limit. Otherwise, waits until it has fallen to half of the limit.</summary>
    public Task WaitUntilAtMostAsync(int limit)
    {
        lock (_lock)
        {
            if (_count <= limit)
            {
                return Task.CompletedTask;
            }

            _wakeAt = limit / 2;
            _shrunk ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            return _shrunk.Task.WaitAsync(s_maxWait);
        }
    }
}
