using System.Collections.Concurrent;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>Holds back the commits of an instance, as if its threads were frozen there. Safe for concurrent use.</summary>
internal sealed class CommitGate
{
    private volatile Hold? _hold;

    /// <summary>Holds back each worker that has read events, before it applies them.</summary>
    public void Close() => _hold = new Hold();

    /// <summary>Waits until a number of workers are held back with the events of a ticket.</summary>
    public Task UntilHeldAsync(string ticket, int count = 1)
    {
        var keys = _hold!.Keys;
        return Eventually.TrueAsync(() => keys.Count(IsOfTicket) >= count, "the workers are held back");

        bool IsOfTicket(string key) => key.EndsWith($":{ticket}", StringComparison.Ordinal);
    }

    public void Open() => Interlocked.Exchange(ref _hold, null)?.Opened.SetResult();

    public async Task<CommitOutcome> CommitAsync(Commit commit, IStorage storage)
    {
        var histories = commit.Reads.Keys.Where(address => address is HashField).Select(address => address.Key).ToList();
        if (_hold is { } hold && histories.Count > 0)
        {
            histories.ForEach(hold.Keys.Enqueue);
            await hold.Opened.Task;
        }

        return await storage.CommitAsync(commit);
    }

    private sealed class Hold
    {
        public ConcurrentQueue<string> Keys { get; } = [];

        public TaskCompletionSource Opened { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
