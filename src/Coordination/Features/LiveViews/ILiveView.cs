namespace AspireRedis.Coordination;

/// <summary>Follows values that change, for example to send them to browsers. <c>AddLiveView</c> registers it.</summary>
/// <remarks>
/// The watchers of one key share their reads, so a read does not know its caller. Authorize each caller before it watches.
/// See docs/guides/channels.md. Safe for concurrent use.
/// </remarks>
/// <typeparam name="TValue">The type of the values. All watchers of a key get the same object, so they must not change it.</typeparam>
public interface ILiveView<out TValue>
{
    /// <summary>Returns the current value of a key, and then the latest one after each announced change or gap.</summary>
    /// <remarks>
    /// The sequence may skip values, and may repeat one. It waits during an outage of Redis. If a read fails for another reason,
    /// the sequence throws that exception. It ends without an exception when the host stops.
    /// </remarks>
    /// <param name="key">The key of the value. A string, a <see cref="Guid"/>, an integer or a typed id converts to it.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. It ends only this watch.</param>
    /// <exception cref="ArgumentException">The key is null, empty, or longer than 4,096 bytes.</exception>
    IAsyncEnumerable<TValue> WatchAsync(RecordId key, CancellationToken cancellationToken = default);
}
