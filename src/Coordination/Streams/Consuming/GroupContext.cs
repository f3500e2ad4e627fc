using System.Diagnostics;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>The options, connections and helpers that all parts of a consumer share.</summary>
internal sealed record GroupContext(
    RedisDeployment Deployment,
    StreamPart Part,
    string Consumer,
    ConsumerGroupOptions Options,
    TimeProvider Clock,
    ILogger Logger)
{
    /// <summary>Gets the primary that has the stream.</summary>
    public RedisPrimary Primary => Deployment.PrimaryOf(Part.Key);

    /// <summary>Gets the key of the stream.</summary>
    public string Stream => Part.Key;

    /// <summary>Gets the position at which the group starts to read if it does not exist yet.</summary>
    public StartPosition StartAt { get; init; }

    /// <inheritdoc cref="EventContext.Epoch"/>
    public long Epoch { get; init; }

    /// <inheritdoc cref="StreamKeys.NameOf"/>
    public string Name => StreamKeys.NameOf(Options.Group, Epoch);

    /// <summary>
    /// Gets the fence that protects the partition from its former owners; null if the stream has no partitions.
    /// </summary>
    public PartitionFence? Fence { get; init; }

    /// <summary>Gets the store for the final commits and named writes of the handlers.</summary>
    public required IMarkStore Marks { get; init; }

    /// <summary>Gets the limit for concurrent handlers, which all partitions of an instance share.</summary>
    public required SemaphoreSlim Handlers { get; init; }

    /// <summary>Gets the rate and concurrency limits that all instances share; null if there are none.</summary>
    public GroupLimits? Limits { get; init; }

    /// <summary>Gets the lock for the last try of an entry that may crash the process. All partitions of an instance share it.</summary>
    public SemaphoreSlim LastTry { get; init; } = new(1);

    /// <summary>Gets all partitions of the stream.</summary>
    public IReadOnlyList<StreamPart> AllParts { get; init; } = [Part];

    public GroupHold Hold { get; } = new(Clock);

    /// <summary>Gets a value indicating whether the events have a fairness key. Redis then keeps them in order.</summary>
    public bool IsFair { get; init; }

    /// <summary>Gets a value indicating whether this instance must keep events with the same key in order.</summary>
    public bool IsOrdered { get; init; }

    /// <summary>Gets the callback with which a test observes the consumer; null outside tests.</summary>
    public Action<ConsumerSignal>? OnSignal { get; init; }

    public GroupConnections Connections { get; init; } = new($"{Part.Stream}-{Options.Group}-commands");

    public GroupFailures Failures { get; init; } = new(Options.Group, Clock, Logger);

    /// <summary>
    /// Gets the additional time before other instances can claim an entry whose retry is due. During this time, only the instance that
    /// scheduled the retry can claim the entry.
    /// </summary>
    public TimeSpan Precedence => Options.MinIdle / 3;

    public TagList Tags { get; } = StreamMetrics.Tags(Part, Options.Group);

    /// <summary>
    /// Gets the first keys of most scripts: the stream, and the hash with the <see cref="EntryAttempts"/> of the
    /// group's entries.
    /// </summary>
    public RedisKey[] Keys => [Stream, StreamKeys.AttemptsOf(Stream, Name)];

    /// <summary>Runs a script on the primary.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; nothing was changed.</exception>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> EvaluateAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        CancellationToken cancellationToken = default)
    {
        return PartitionFence.EvaluateAsync(Fence, script, keys, arguments, SendAsync);

        ValueTask<RedisResult> SendAsync(RedisScript fenced, RedisKey[] allKeys, RedisValue[] allArguments)
        {
            return Primary.EvaluateAsync(fenced, allKeys, allArguments, cancellationToken);
        }
    }

    /// <summary>Runs a script through a dedicated connection.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; nothing was changed.</exception>
    public Task<RedisResult> EvaluateAsync(
        DedicatedConnection connection,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments)
    {
        return PartitionFence.EvaluateAsync(Fence, script, keys, arguments, SendAsync).AsTask();

        async ValueTask<RedisResult> SendAsync(RedisScript fenced, RedisKey[] allKeys, RedisValue[] allArguments)
        {
            var guarded = Primary.Guarded(fenced);
            try
            {
                return await guarded.SendHashAsync(connection.Database, allKeys, allArguments).ConfigureAwait(false);
            }
            catch (RedisServerException e) when (RedisScript.IsUnknown(e))
            {
                return await guarded.SendTextAsync(connection.Database, allKeys, allArguments).ConfigureAwait(false);
            }
        }
    }

    /// <inheritdoc cref="GroupLimits.AcquireAsync(CancellationToken)"/>
    public ValueTask<IDisposable?> WaitForPermitAsync(CancellationToken cancellationToken)
    {
        if (Limits is null && !Hold.IsActive)
        {
            return default;
        }

        return WaitAsync();

        async ValueTask<IDisposable?> WaitAsync()
        {
            while (true)
            {
                await Hold.WaitAsync(cancellationToken).ConfigureAwait(false);
                if (Limits is null)
                {
                    return null;
                }

                var permit = await Limits.AcquireAsync(cancellationToken).ConfigureAwait(false);
                if (!Hold.IsActive)
                {
                    return permit;
                }

                // A handler has asked the group to wait while this one was waiting for its permit.
                permit?.Dispose();
            }
        }
    }

    /// <summary>Waits for a wake-up message, a timeout or a cancellation, and never throws.</summary>
    public async Task SleepAsync(Task wakeUp, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var sleeping = wakeUp.WaitAsync(timeout, Clock, cancellationToken);
        await sleeping.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Returns the connection for acknowledgements; see <see cref="GroupConnections"/>.</summary>
    public ValueTask<DedicatedConnection> CommandsAsync(CancellationToken cancellationToken)
    {
        return Connections.GetAsync(Primary, mustBeNew: false, cancellationToken);
    }

    public void Report(string work, Exception failure, LogLevel? level = null)
        => Failures.Report(Part, work, failure, level);

    public void Signal(ConsumerSignal signal) => OnSignal?.Invoke(signal);

    public void Clear(string work) => Failures.Clear(Part, work);

    /// <summary>Repeats work every third of MinIdle, so that one run can fail without a takeover.</summary>
    /// <param name="name">The name under which failures are reported to <see cref="GroupFailures"/>.</param>
    /// <param name="workAsync">The work to repeat.</param>
    /// <param name="until">A token that ends the repetition.</param>
    /// <param name="alsoInStandby">true to run the work in a standby region too; false if it writes to Redis.</param>
    /// <param name="startNow">true to begin at once; false to begin after the first interval.</param>
    public Task RepeatAsync(
        string name,
        Func<CancellationToken, Task> workAsync,
        CancellationToken until,
        bool alsoInStandby = false,
        bool startNow = false)
    {
        return Loop.EveryAsync(Options.MinIdle / 3, Clock, RunAsync, e => Report(name, e), until, startNow);

        async Task RunAsync()
        {
            if (!alsoInStandby)
            {
                await Primary.WaitUntilActiveAsync(until).ConfigureAwait(false);
            }

            await workAsync(until).ConfigureAwait(false);
            Clear(name);
        }
    }

    /// <summary>Logs and counts entries that were deleted before the group had finished them.</summary>
    public void ReportDeleted(string[] ids)
    {
        if (ids.Length == 0)
        {
            return;
        }

        StreamMetrics.Vanished.Add(ids.Length, Tags);
        Logger.LogError(
            "{Count} entries of {Stream} were deleted before group {Group} had handled them: {EntryIds}",
            ids.Length, Stream, Options.Group, string.Join(' ', ids));
    }
}
