using Xunit;

namespace AspireRedis.Harness;

/// <summary>Counts how often a named step has happened, so that a test can wait for it without polling. Safe for concurrent use.</summary>
/// <param name="name">The name of the step, for the message of a failed test.</param>
public sealed class TestSignal(string name)
{
    private readonly Lock _lock = new();
    private readonly List<(int Count, TaskCompletionSource Reached)> _waiters = [];
    private int _count;

    public int Count => Volatile.Read(ref _count);

    public void Raise()
    {
        lock (_lock)
        {
            _count++;
            foreach (var waiter in _waiters.Where(waiter => waiter.Count == _count))
            {
                waiter.Reached.SetResult();
            }
        }
    }

    /// <summary>Waits until the step has happened at least <paramref name="count"/> times in total. Fails the test otherwise.</summary>
    public async Task WaitAsync(int count)
    {
        var reached = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            if (_count >= count)
            {
                return;
            }
            _waiters.Add((count, reached));
        }
        try
        {
            await reached.Task.WaitAsync(Eventually.DefaultBound);
        }
        catch (TimeoutException)
        {
            Assert.Fail($"Expected the signal '{name}' {count} times within {Eventually.DefaultBound}, but got it {_count} times.");
        }
    }
}
