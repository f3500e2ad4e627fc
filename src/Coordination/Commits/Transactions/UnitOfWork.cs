using System.Runtime.ExceptionServices;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>One attempt at work that may be repeated: a delivery or a request. Safe for concurrent use.</summary>
/// <remarks>
/// An attempt has at most one final commit. Its other transactions find it through <see cref="Current"/>. It refuses
/// their changes unless they are repeatable, and applies its fence and its memory policy to them.
/// </remarks>
/// <param name="remedy">The error text for a refused write.</param>
internal class UnitOfWork(string remedy)
{
    private static readonly AsyncLocal<UnitOfWork?> s_current = new();

    private readonly Lock _lock = new();
    private TaskCompletionSource? _finalCommit;
    private volatile bool _hasEnded;
    private volatile EarlierRead? _lastRead;

    /// <summary>Gets the attempt of the calling code, even if the code has outlived it; null if there is none.</summary>
    public static UnitOfWork? Current => s_current.Value;

    /// <summary>Gets the field that each write in its partition checks; null if there is none.</summary>
    public WriteFence? Fence { get; init; }

    /// <summary>Gets a value indicating whether a full Redis accepts the writes, because the work frees memory.</summary>
    public bool MayExceedMemory { get; init; }

    /// <summary>Gets a value indicating whether the work began with stored data, such as an event.</summary>
    /// <remarks>Its code may pass on an id, a key or headers that an earlier release has stored without a limit.</remarks>
    public virtual bool HandlesStoredData => true;

    /// <summary>Gets a value indicating whether the final commit has returned in this attempt.</summary>
    public bool HasCommitted { get; private set; }

    /// <summary>Gets the exception of the final commit; null if it has not failed.</summary>
    public ExceptionDispatchInfo? CommitFailure { get; private set; }

    /// <summary>Gets the exception with which a second final commit was refused; null if there was none.</summary>
    protected Exception? SecondCommitRefusal { get; private set; }

    /// <summary>Gets or sets the final commit's call to Redis, which continues even if its caller cancels.</summary>
    public Task SentCommit { get; set; } = Task.CompletedTask;

    /// <summary>
    /// Returns the attempt whose rules apply to a transaction. No rules apply to a repeatable write after the attempt
    /// has ended.
    /// </summary>
    public static UnitOfWork? Of(CommitKind kind)
    {
        return kind == CommitKind.Repeatable && Current is { _hasEnded: true } ? null : Current;
    }

    /// <summary>Makes this the attempt of the calling method and of everything that it calls.</summary>
    public void Enter()
    {
        s_current.Value = this;
        MemoryReserve.IsAvailable = MayExceedMemory;
    }

    /// <summary>Remembers a record that was read outside a transaction. Code often reads it again for its commit.</summary>
    public void RememberRead(IStorage storage, string key, StoredValue value) => _lastRead = new EarlierRead(storage, key, value);

    /// <summary>Returns and forgets a key's remembered value; null if there is none. The commit must check its version.</summary>
    public StoredValue? TakeRememberedRead(IStorage storage, string key)
    {
        if (_lastRead is not { } read || read.Storage != storage || read.Key != key)
        {
            return null;
        }

        _lastRead = null;
        return read.Value;
    }

    /// <summary>Refuses changes that are neither final nor repeatable, and makes all others check the <see cref="Fence"/>.</summary>
    public void Guard(Commit commit)
    {
        if (commit.Kind == CommitKind.Plain)
        {
            throw Misuse.Create($"Nothing was written. {remedy}");
        }

        // Otherwise, an instance that has lost its event could commit it after a later one.
        if (Fence is { } fence && HashTag.Has(fence.Field.Key, commit.Partition))
        {
            commit.Reads[fence.Field] = fence.Version;
        }
    }

    public void ThrowIfFenced(CommitOutcome.Conflict conflict)
    {
        if (Fence is { } fence && conflict.Places.Contains(fence.Field))
        {
            throw new LeaseLostException(fence.Field.Key);
        }
    }

    /// <summary>Runs the application's code, and then ends the attempt.</summary>
    public async Task RunAsync(Func<Task> code)
    {
        try
        {
            await code().ConfigureAwait(false);
        }
        finally
        {
            await EndAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Refuses a later final commit, and waits for one that is still running.</summary>
    /// <remarks>Without the wait, the running commit could fail unnoticed, or follow an <c>IGiveUpHandler</c>.</remarks>
    public async Task EndAsync()
    {
        lock (_lock)
        {
            _hasEnded = true;
        }

        if (_finalCommit is not null)
        {
            await _finalCommit.Task.ConfigureAwait(false);
            await SentCommit.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Runs the final commit, in Redis or in another system, and remembers its outcome.</summary>
    /// <exception cref="InvalidOperationException">The attempt has ended, or has already begun a final commit.</exception>
    public async Task<T> RunFinalCommitAsync<T>(Func<Task<T>> commit)
    {
        var ended = BeginFinalCommit();
        try
        {
            var result = await commit().ConfigureAwait(false);
            HasCommitted = true;
            return result;
        }
        catch (Exception e)
        {
            CommitFailure = ExceptionDispatchInfo.Capture(e);
            throw;
        }
        finally
        {
            ended.SetResult();
        }
    }

    private TaskCompletionSource BeginFinalCommit()
    {
        lock (_lock)
        {
            if (_hasEnded)
            {
                throw new InvalidOperationException(
                    "The attempt has ended, or its response has begun. Await CommitAsync before that.");
            }

            if (_finalCommit is not null)
            {
                SecondCommitRefusal = new InvalidOperationException(
                    "CommitAsync was called twice, but each attempt has only one final commit, even if that fails. "
                    + "Make all changes and decisions in one call.",
                    CommitFailure?.SourceException);
                throw SecondCommitRefusal;
            }

            _finalCommit = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            return _finalCommit;
        }
    }

    private sealed record EarlierRead(IStorage Storage, string Key, StoredValue Value);
}

/// <summary>A field that has a version only for as long as an attempt may write.</summary>
internal readonly record struct WriteFence(HashField Field, string Version);
