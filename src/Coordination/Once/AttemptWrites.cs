using System.Runtime.ExceptionServices;

namespace AspireRedis.Coordination;

/// <summary>
/// Makes the named writes, the final commit and the end of an attempt happen in that sequence. Safe for concurrent use.
/// </summary>
internal sealed class AttemptWrites
{
    // No named write can have this name.
    private const string Final = "";

    private readonly Lock _lock = new();
    private readonly List<Task> _sentCommits = [];

    // The writes that are running or have succeeded, by name. The result of a task is the write's exception.
    private readonly Dictionary<string, Task<Exception?>> _writes = [];
    private volatile InvalidOperationException? _lateWrite;
    private volatile bool _hasEnded;

    public bool HasEnded => _hasEnded;

    /// <summary>Runs the application's code, and then ends the attempt.</summary>
    public async Task RunAsync(Func<Task> code)
    {
        try
        {
            await code().ConfigureAwait(false);
        }
        catch
        {
            await EndAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        await EndAsync().ConfigureAwait(false);
    }

    /// <summary>Refuses further writes, and waits for those that are still running. Throws the exception of one that fails.</summary>
    /// <remarks>
    /// Otherwise, such a write could be lost, or be applied after the handler of the next event or an
    /// <c>IGiveUpHandler</c> has run.
    /// </remarks>
    public async Task EndAsync()
    {
        Task<Exception?>[] started;
        lock (_lock)
        {
            _hasEnded = true;
            if (_writes.Count == 0 && _sentCommits.Count == 0)
            {
                return;
            }

            started = [.. _writes.Values];
        }

        var failure = await FindFailureAsync(started).ConfigureAwait(false);
        await WhenCommitsEndAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }
    }

    /// <summary>Refuses further writes.</summary>
    public void Close() => _hasEnded = true;

    /// <summary>Makes the end of the attempt wait for a commit, even if its caller cancels.</summary>
    public void AddSentCommit(Task commit)
    {
        lock (_lock)
        {
            _sentCommits.Add(commit);
        }
    }

    /// <summary>Runs the final commit after the named writes that are still running.</summary>
    public Task<T> RunFinalAsync<T>(Func<Task<T>> commit)
    {
        return RunNamedAsync(Final, RunAsync);

        async Task<T> RunAsync()
        {
            // Inside the function of a named write, the commit would wait for itself. The store refuses it instead.
            if (!FunctionScope.IsInside)
            {
                await WaitForNamedWritesAsync().ConfigureAwait(false);
            }

            return await commit().ConfigureAwait(false);
        }
    }

    /// <summary>Runs a write. If it throws, its name can be used again.</summary>
    public async Task<T> RunNamedAsync<T>(string name, Func<Task<T>> write)
    {
        var outcome = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            ThrowIfRefused(name);
            _writes.Add(name, outcome.Task);
        }

        try
        {
            var result = await write().ConfigureAwait(false);
            outcome.SetResult(null);
            return result;
        }
        catch (Exception e)
        {
            lock (_lock)
            {
                _writes.Remove(name);
                if (name == Final)
                {
                    _lateWrite = null;
                }
            }

            outcome.SetResult(e);
            throw;
        }
    }

    /// <summary>Fails the final commit if a named write was refused while it ran, because that write would never be retried.</summary>
    public void ThrowIfWriteCameLate()
    {
        if (_lateWrite is { } refusal)
        {
            throw new InvalidOperationException($"Nothing was committed. {refusal.Message}");
        }
    }

    private static async Task<Exception?> FindFailureAsync(Task<Exception?>[] writes)
    {
        var failures = await Task.WhenAll(writes).ConfigureAwait(false);
        return Array.Find(failures, failure => failure is not null);
    }

    private async Task WaitForNamedWritesAsync()
    {
        Task<Exception?>[] named;
        lock (_lock)
        {
            named = [.. _writes.Where(write => write.Key != Final).Select(write => write.Value)];
        }

        var failure = await FindFailureAsync(named).ConfigureAwait(false);
        if (failure is not null)
        {
            throw new InvalidOperationException(
                "Nothing was committed, because a concurrent named write has failed.", failure);
        }
    }

    private Task WhenCommitsEndAsync()
    {
        lock (_lock)
        {
            return Task.WhenAll(_sentCommits);
        }
    }

    private void ThrowIfRefused(string name)
    {
        if (_hasEnded)
        {
            throw new InvalidOperationException(
                "The attempt has ended, or its response has begun. Await each write before that.");
        }

        if (name == Final && _writes.ContainsKey(Final))
        {
            throw new InvalidOperationException(
                "CommitAsync was called twice, but there is only one final commit. Make all changes in "
                + "one call, or use OnceAsync for the earlier ones.");
        }

        if (_writes.ContainsKey(Final))
        {
            _lateWrite = new InvalidOperationException(
                $"The named write '{name}' follows the final commit, so a crash could lose it. "
                + "Make it before the final commit, or publish an event for it there.");
            throw _lateWrite;
        }

        if (_writes.ContainsKey(name))
        {
            throw new InvalidOperationException(
                $"This attempt has already used the name '{name}', so the write would be skipped. Give "
                + $"each write its own name. In a loop, add the item's id, as in '{name}/42'.");
        }
    }
}
