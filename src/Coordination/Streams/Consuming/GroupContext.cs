using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>The options, connections and helpers that all parts of a consumer share.</summary>
[SuppressMessage("Design", "CA1001:Types that own disposable fields should be disposable",
    Justification = "A semaphore whose AvailableWaitHandle is never used has nothing to dispose.")]
internal sealed class GroupContext(
    RedisDeployment deployment, StreamPart part, string consumer, ConsumerGroupOptions options, TimeProvider clock, ILogger logger)
{
    // The reply timeout for acknowledgements. When it expires, the connection is replaced.
    private static readonly TimeSpan s_maxReplyTime = TimeSpan.FromSeconds(1);

    private readonly SemaphoreSlim _opening = new(1);
    private DedicatedConnection? _commands;

    public RedisDeployment Deployment => deployment;

    /// <summary>Gets the primary that has the stream.</summary>
    public RedisPrimary Primary => deployment.PrimaryOf(part.Key);

    /// <summary>Gets the key of the stream.</summary>
    public string Stream => part.Key;

    public StreamPart Part => part;

    /// <summary>Gets the fence that protects the partition from its former owners; null if the topic has no partitions.</summary>
    public PartitionFence? Fence { get; init; }

    /// <summary>Gets the limit for concurrent handlers, which all partitions of an instance share.</summary>
    public required SemaphoreSlim Handlers { get; init; }

    /// <summary>Gets whether events with the same key are handled in order.</summary>
    public bool IsOrdered { get; init; }

    public ConsumerGroupOptions Options => options;

    public string Consumer => consumer;

    /// <summary>
    /// Gets the additional time before other instances can claim an entry whose retry is due. During this time, only the instance that
    /// scheduled the retry can claim the entry.
    /// </summary>
    public TimeSpan Precedence => options.MinIdle / 3;

    public TimeProvider Clock => clock;

    public ILogger Logger => logger;

    public TagList Tags { get; } = StreamMetrics.Tags(part, options.Group);

    /// <summary>
    /// Runs a script on the primary. In a topic with partitions, the script fails if another instance has taken over the partition.
    /// </summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; nothing was changed.</exception>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> EvaluateAsync(
        RedisScript script, RedisKey[] keys, RedisValue[] arguments, CancellationToken cancellationToken = default)
        => PartitionFence.EvaluateAsync(Fence, script, keys, arguments,
            (script, keys, arguments) => Primary.EvaluateAsync(script, keys, arguments, cancellationToken));

    /// <summary>
    /// Runs a script on the stream through a dedicated connection. In a topic with partitions, the script fails if another instance has
    /// taken over the partition.
    /// </summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; nothing was changed.</exception>
    public Task<RedisResult> EvaluateAsync(DedicatedConnection connection, RedisScript script, RedisValue[] arguments)
        => PartitionFence.EvaluateAsync(Fence, script, [Stream], arguments, async (script, keys, arguments) =>
        {
            script = Primary.Guarded(script);
            try
            {
                return await script.SendHashAsync(connection.Database, keys, arguments).ConfigureAwait(false);
            }
            catch (RedisServerException e) when (RedisScript.IsUnknown(e))
            {
                return await script.SendTextAsync(connection.Database, keys, arguments).ConfigureAwait(false);
            }
        }).AsTask();

    /// <summary>Returns the connection for acknowledgements, and opens it if necessary.</summary>
    /// <remarks>
    /// This connection always leads to the same server process, whereas the shared connection follows the primary. Entries that were read
    /// or verified on that server can therefore be acknowledged by their ids alone.
    /// </remarks>
    /// <exception cref="RedisConnectionException">No primary is known, or it does not respond.</exception>
    public async ValueTask<DedicatedConnection> CommandsAsync(CancellationToken cancellationToken)
    {
        if (Primary.Route?.DedicatedGate is { } gate)
        {
            await gate.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        var current = CurrentCommands;
        return current is { IsConnected: true } && current.Node.Equals(Primary.EndPoint)
            ? current
            : await ReplaceCommandsAsync(current, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Gets the current connection for acknowledgements, which may be broken; null before the first connection is open.</summary>
    public DedicatedConnection? CurrentCommands => Volatile.Read(ref _commands);

    /// <summary>Replaces the connection for acknowledgements, unless another caller has already replaced it.</summary>
    public async Task<DedicatedConnection> ReplaceCommandsAsync(DedicatedConnection? old, CancellationToken cancellationToken)
    {
        await _opening.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (_commands is not { } current || ReferenceEquals(current, old))
            {
                current = await Primary.OpenDedicatedAsync(
                    $"{Stream}-{options.Group}-acknowledgements", s_maxReplyTime, RedisPrimary.RetryTimeout, cancellationToken)
                        .ConfigureAwait(false);
                Volatile.Write(ref _commands, current);
                if (old is not null)
                {
                    await old.DisposeAsync().ConfigureAwait(false);
                }
            }
            return current;
        }
        finally
        {
            _opening.Release();
        }
    }

    /// <summary>Closes the connection for acknowledgements.</summary>
    public ValueTask CloseAsync() => _commands?.DisposeAsync() ?? ValueTask.CompletedTask;

    /// <summary>Logs and counts entries that were deleted before the group had finished them.</summary>
    public void ReportDeleted(string[] ids)
    {
        if (ids.Length > 0)
        {
            StreamMetrics.Vanished.Add(ids.Length, Tags);
            logger.LogError(
                "{Count} entries of {Stream} were deleted before group {Group} had handled them: {EntryIds}",
                ids.Length, Stream, options.Group, string.Join(' ', ids));
        }
    }
}
