namespace AspireRedis.Coordination.Queue;

/// <summary>A store outside Redis in which handlers make their final commits. Redis has no mark of such a commit.</summary>
internal interface IInbox
{
    /// <summary>Returns true if the store records the event as handled.</summary>
    /// <exception cref="InboxUnavailableException">The store cannot be read.</exception>
    Task<bool> HasHandledAsync(Delivery delivery);

    /// <summary>Throws if an outage of the store explains a handler's failure, which then does not count.</summary>
    /// <exception cref="InboxUnavailableException">The store cannot be read.</exception>
    Task ThrowIfOutageAsync(Delivery delivery, Exception failure);
}
