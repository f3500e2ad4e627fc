namespace AspireRedis.Coordination;

/// <summary>The running calls of a limiter, in order of arrival. Safe for concurrent use.</summary>
internal sealed class ArrivalOrder
{
    private readonly LinkedList<TaskCompletionSource> _calls = [];

    /// <summary>Adds a call. The task of the result completes when all earlier calls have been removed.</summary>
    public LinkedListNode<TaskCompletionSource> Add()
    {
        lock (_calls)
        {
            var call = _calls.AddLast(new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
            _calls.First!.Value.TrySetResult();
            return call;
        }
    }

    public void Remove(LinkedListNode<TaskCompletionSource> call)
    {
        lock (_calls)
        {
            _calls.Remove(call);
            _calls.First?.Value.TrySetResult();
        }
    }
}
