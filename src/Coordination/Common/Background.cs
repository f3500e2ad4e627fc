namespace AspireRedis.Coordination.Common;

/// <summary>
/// Starts work that outlives its caller, such as loops, renewals, retries and connections. The work does not inherit the caller's ambient
/// data (<see cref="AsyncLocal{T}"/>). Otherwise, its spans and log entries would be attributed to the request that happened to start it.
/// </summary>
internal static class Background
{
    private static readonly ExecutionContext s_empty = CaptureEmptyContext();

    /// <summary>Runs the work on the thread pool.</summary>
    public static Task Run(Func<Task> workAsync) => Start(() => Task.Run(workAsync));

    /// <summary>Runs the work on this thread until its first await. Use this also to create timers and connections.</summary>
    public static T Start<T>(Func<T> work)
    {
        T? result = default;
        ExecutionContext.Run(s_empty, _ => result = work(), null);
        return result!;
    }

    /// <summary>Keeps .NET from reporting the task's exception as unobserved if all callers have stopped waiting for the task.</summary>
    public static Task<T> Observed<T>(this Task<T> task)
    {
        if (!task.IsCompletedSuccessfully)
        {
            const TaskContinuationOptions Options = TaskContinuationOptions.OnlyOnFaulted | TaskContinuationOptions.ExecuteSynchronously;
            _ = task.ContinueWith(static t => t.Exception, default, Options, TaskScheduler.Default);
        }
        return task;
    }

    /// <summary>Waits for a task. If the token can end that wait, the task is <see cref="Observed"/>.</summary>
    public static Task<T> ObservedWaitAsync<T>(this Task<T> task, CancellationToken cancellationToken)
        => cancellationToken.CanBeCanceled ? task.Observed().WaitAsync(cancellationToken) : task;

    private static ExecutionContext CaptureEmptyContext()
    {
        ExecutionContext? context = null;
        var thread = new Thread(() => context = ExecutionContext.Capture());
        // Unlike Start, UnsafeStart does not pass the caller's ambient data to the new thread.
        thread.UnsafeStart();
        thread.Join();
        return context!;
    }
}
