namespace AspireRedis.Coordination;

/// <summary>
/// Waits until the standby region has received the writes to a primary. Implementations are safe for concurrent use.
/// </summary>
internal interface IStandbyAcknowledger : IAsyncDisposable
{
    /// <summary>Checks before a write that a server in the standby region is replicating from the primary.</summary>
    /// <exception cref="RedisUnavailableException">
    /// No server in the standby region is replicating from the primary. Nothing was written.
    /// </exception>
    Task EnsureAttachedAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Waits after a write until a server in the standby region has received everything written so far.
    /// </summary>
    /// <returns>true if a server has received it; false if the timeout expired first.</returns>
    /// <exception cref="RedisOutcomeUnknownException">
    /// The connection to the primary was lost during the wait.
    /// </exception>
    Task<bool> WaitAsync(CancellationToken cancellationToken);
}
