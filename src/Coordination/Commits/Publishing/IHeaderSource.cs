namespace AspireRedis.Coordination;

/// <summary>Adds headers to each event, timer, start and signal. Register it with <c>AddHeaderSource</c>.</summary>
/// <remarks>
/// A source is a singleton, and must be safe for concurrent use. It runs inside the call that publishes, also with the SQL outbox.
/// Read the caller's data from an ambient accessor, such as <c>IHttpContextAccessor</c> or an <see cref="AsyncLocal{T}"/>.
/// </remarks>
public interface IHeaderSource
{
    /// <summary>Adds headers. The method can run several times for one event. If it throws, the call that publishes throws.</summary>
    /// <param name="headers">The collection to add to. A header that the caller passes replaces one with the same name.</param>
    void AddHeaders(IDictionary<string, string> headers);
}
