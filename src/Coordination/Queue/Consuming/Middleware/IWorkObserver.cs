namespace AspireRedis.Coordination.Queue;

/// <summary>Lets the SQL outbox find the events that a request or an attempt has not saved. Safe for concurrent use.</summary>
internal interface IWorkObserver
{
    /// <summary>Runs the work. It has failed if it throws or returns false.</summary>
    Task ObserveAsync(IServiceProvider scope, Func<Task<bool>> workAsync);

    /// <summary>Fails the calling code's work if it has an unsaved event. Call this before a request reports its success.</summary>
    /// <exception cref="InvalidOperationException">An event is not saved.</exception>
    void ThrowIfEventsAreUnsaved(IServiceProvider scope);
}
