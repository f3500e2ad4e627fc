namespace AspireRedis.Coordination.Queue;

/// <summary>The exception that is thrown when an inbox cannot be read. It does not count as a failed delivery.</summary>
internal sealed class InboxUnavailableException(string name, Exception cause)
    : InvalidOperationException($"The inbox '{name}' cannot be read. {cause.Message}", cause);
