using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs scripts, and returns their results when the replicas have the writes too. See <see cref="Durability"/> for the
/// levels.
/// </summary>
/// <remarks>
/// <para>
/// Safe for concurrent use. Concurrent writes share a connection and a <c>WAIT</c> command, which reduces the cost of
/// each write.
/// </para>
/// <para>
/// If a failover interrupts a write, <see cref="RedisPrimary"/> retries it on the new primary for up to
/// <see cref="DurableWriterOptions.RetryTimeout"/>. A write that may already have been applied is retried only if its
/// script is <see cref="RedisScript.Repeatable"/>.
/// </para>
/// <para>
/// When a replica fails, writes throw <see cref="NotDurableException"/> until it stops counting; see
/// <see cref="ReplicaAckPolicy"/>.
/// </para>
/// <para>
/// Redis replication is not a consensus protocol. A write is lost if all servers that have it fail and another replica
/// is promoted. See https://redis.io/docs/latest/commands/wait/.
/// </para>
/// </remarks>
internal sealed class DurableWriter : IAsyncDisposable
{
    private readonly RedisDeployment _deployment;
    private readonly DurableWriterOptions _options;
    private readonly ConcurrentDictionary<RedisPrimary, SharedWait> _waits = new();
    private readonly ConcurrentDictionary<RedisPrimary, IStandbyAcknowledger> _standbys = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly CancellationToken _stopped;

    /// <summary>
    /// Initializes a new instance of the <see cref="DurableWriter"/> class. It connects when it is first used.
    /// </summary>
    /// <param name="deployment">The deployment that receives the writes.</param>
    /// <param name="options">The options.</param>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    public DurableWriter(RedisDeployment deployment, IOptions<DurableWriterOptions> options)
    {
        options.Value.Validate();
        _deployment = deployment;
        _options = options.Value;
        _stopped = _stopping.Token;
    }

    internal RedisDeployment Deployment => _deployment;

    /// <summary>Gets the audit that looks for lost commits; null if this writer sends no commits.</summary>
    internal ReceiptAudit? Audit { get; init; }

    internal TimeSpan RetryTimeout => _options.RetryTimeout;

    internal TimeSpan AcknowledgeTimeout => _options.AcknowledgeTimeout;

    /// <summary>
    /// Runs a script, and returns its result when the write has reached the requested level of durability.
    /// </summary>
    /// <param name="script">The script.</param>
    /// <param name="keys">The keys of the script. There must be at least one.</param>
    /// <param name="arguments">The arguments of the script.</param>
    /// <param name="durability">The level of durability.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A write that was already sent may still be applied.
    /// </param>
    /// <exception cref="NotDurableException">
    /// The write was applied, but too few replicas acknowledged it in time.
    /// </exception>
    /// <exception cref="DurabilityNotSupportedException">
    /// The servers do not support this level. The write was not applied.
    /// </exception>
    /// <exception cref="RedisServerException">The script raised an error.</exception>
    /// <exception cref="RedisUnavailableException">
    /// No primary accepted the write in time. The write was not applied.
    /// </exception>
    /// <exception cref="RedisOutcomeUnknownException">
    /// The reply was lost. The write may have been applied, and a failover may have lost it since.
    /// </exception>
    /// <exception cref="RegionNotActiveException">Another region is active. The write was not applied.</exception>
    /// <exception cref="OperationCanceledException">
    /// The call was cancelled. A write that was already sent may still be applied.
    /// </exception>
    /// <exception cref="ObjectDisposedException">The writer has been disposed.</exception>
    public Task<RedisResult> EvaluateAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        Durability durability,
        CancellationToken cancellationToken)
        => RunAsync(script, keys, arguments, durability, isUnchanged: null, cancellationToken);

    /// <summary>Also supports a script that may write nothing; see <see cref="WriteAttempt.IsUnchanged"/>.</summary>
    public async Task<RedisResult> RunAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        Durability durability,
        Predicate<RedisResult>? isUnchanged,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(_stopped.IsCancellationRequested, this);

        if (durability == Durability.Memory)
        {
            return await _deployment.EvaluateAsync(script, keys, arguments, cancellationToken).ConfigureAwait(false);
        }

        if (durability is < Durability.Memory or > Durability.Region)
        {
            throw new ArgumentOutOfRangeException(
                nameof(durability),
                durability,
                "This level of durability does not exist.");
        }

        var primary = await _deployment.PrimaryOfAsync(keys, cancellationToken).ConfigureAwait(false);
        var writing = primary.TraceAsync(
            script.Name,
            span => WriteAsync(primary, script, keys, arguments, durability, isUnchanged, span, cancellationToken));
        return await writing.ConfigureAwait(false);
    }

    /// <summary>Runs a script at a level above <see cref="Durability.Memory"/>, without starting a span.</summary>
    internal async ValueTask<RedisResult> WriteAsync(
        RedisPrimary primary,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        Durability durability,
        Predicate<RedisResult>? isUnchanged,
        Activity? span,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(_stopped.IsCancellationRequested, this);

        var capabilities = await primary.CapabilitiesAsync(cancellationToken).ConfigureAwait(false);
        if (!capabilities.HasWait)
        {
            throw new DurabilityNotSupportedException(durability, ServerCapabilities.NoWait);
        }

        var write = new DurableWrite(this, durability, isUnchanged, span, cancellationToken);
        return await primary.RunWithRetriesAsync(script, keys, arguments, write, cancellationToken).ConfigureAwait(false);
    }

    internal SharedWait WaitOf(RedisPrimary primary)
        => _waits.GetOrAdd(primary, static (key, writer) => new SharedWait(key, writer._options, writer.Audit, writer._stopped), this);

    private IStandbyAcknowledger CreateStandby(RedisPrimary primary)
        => primary.Guard?.CreateAcknowledger(primary, _options.AcknowledgeTimeout)
            ?? throw new DurabilityNotSupportedException(Durability.Region, "two regions must be configured.");

    /// <exception cref="DurabilityNotSupportedException">No standby region is configured.</exception>
    /// <exception cref="RedisUnavailableException">
    /// The standby region is unavailable. The write was not applied.
    /// </exception>
    internal async Task<IStandbyAcknowledger> GetStandbyAcknowledgerAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        var standby = _standbys.GetOrAdd(primary, CreateStandby);
        await standby.EnsureAttachedAsync(cancellationToken).ConfigureAwait(false);
        return standby;
    }

    /// <summary>Closes the connections. Queued writes fail with an <see cref="ObjectDisposedException"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_stopping.IsCancellationRequested)
        {
            return;
        }

        await _stopping.CancelAsync().ConfigureAwait(false);
        foreach (var wait in _waits.Values)
        {
            await wait.DisposeAsync().ConfigureAwait(false);
        }

        foreach (var standby in _standbys.Values)
        {
            await standby.DisposeAsync().ConfigureAwait(false);
        }

        _stopping.Dispose();
    }
}
