namespace AspireRedis.Coordination;

/// <summary>Handles the messages of a channel, one at a time. Exceptions are logged.</summary>
/// <typeparam name="T">The message type.</typeparam>
public interface IChannelHandler<in T>
    where T : class
{
    /// <summary>Handles a message. If this method fails, the message is not delivered again.</summary>
    /// <param name="message">The message.</param>
    /// <param name="cancellationToken">A token that is cancelled when the subscription ends.</param>
    Task HandleAsync(T message, CancellationToken cancellationToken);

    /// <summary>
    /// Handles a gap, where messages may have been lost. Read the current state again, because the lost messages may
    /// have announced changes. The default implementation does nothing. If this method fails, it is called again each
    /// second, and later messages wait.
    /// </summary>
    /// <param name="gap">The gap.</param>
    /// <param name="cancellationToken">A token that is cancelled when the subscription ends.</param>
    Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => Task.CompletedTask;
}

/// <summary>Specifies why messages may have been lost.</summary>
public enum ChannelGapReason
{
    /// <summary>
    /// The connection was interrupted, for example by a failover. Messages that were published in the meantime are
    /// lost.
    /// </summary>
    Interrupted = 0,

    /// <summary>The handler was too slow, so the buffer was full.</summary>
    Overflow,

    /// <summary>A message could not be read, for example because another version of the application sent it.</summary>
    Unreadable,
}

/// <summary>A gap between two messages, where other messages may have been lost.</summary>
/// <param name="Reason">The reason for the gap.</param>
/// <param name="Dropped">
/// The number of dropped messages; 0 after an interruption, because the number is then unknown.
/// </param>
public sealed record ChannelGap(ChannelGapReason Reason, long Dropped);
