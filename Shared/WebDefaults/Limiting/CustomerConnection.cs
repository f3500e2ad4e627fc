namespace AspireRedis.WebDefaults;

/// <summary>The connection of the current request, for an endpoint with <c>LimitConcurrentOrders</c>. This is a scoped service.</summary>
public sealed class CustomerConnection
{
    /// <summary>Gets the token that is cancelled when the customer disconnects.</summary>
    /// <remarks>In an idempotent endpoint, <c>RequestAborted</c> is cancelled only 30 s later.</remarks>
    public CancellationToken Closed { get; internal set; }
}
