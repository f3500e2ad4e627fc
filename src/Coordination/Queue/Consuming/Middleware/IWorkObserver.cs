namespace AspireRedis.Coordination.Queue;

/// <summary>Lets the SQL outbox find the events that a request or an attempt has not saved. Safe for concurrent use.</summary>
internal interface IWorkObserver
{
    /// <summary>Runs the work. It has failed if it throws or returns false.</summary>
    Task ObserveAsync(IServiceProvider scope, Func<Task<bool>> workAsync);
}
