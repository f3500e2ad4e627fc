namespace AspireRedis.Coordination;

/// <summary>Identifies the current HTTP request across its repetitions, and erases stored responses. This is a scoped service.</summary>
public interface IIdempotentRequests
{
    /// <summary>
    /// Gets an id that is the same for all requests with one <c>Idempotency-Key</c>, and new for a request without one. It is a version 7
    /// UUID without dashes. Use it as the id of the record that the request creates, or as the idempotency key for another system.
    /// </summary>
    string CurrentId { get; }

    /// <summary>
    /// Gets a value indicating whether an earlier attempt with this key has left no response. That attempt may only be suspended, and still
    /// commit later. Before you refuse such a request, store something that makes the earlier attempt fail.
    /// </summary>
    bool IsResumed { get; }

    /// <summary>
    /// Erases the stored response and transaction results of a request, for example together with personal data. A repetition of the
    /// request then gets status 410.
    /// </summary>
    /// <param name="requestId">The value that <see cref="CurrentId"/> had during the request.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task ForgetAsync(string requestId, CancellationToken cancellationToken = default);
}
