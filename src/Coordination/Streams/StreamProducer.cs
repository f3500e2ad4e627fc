using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Failover;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Appends events to streams, now or at a later time.</summary>
/// <remarks>
/// To append an event atomically with a state change, pass the result of <see cref="PrepareAppend"/> to the script that changes the state.
/// Safe for concurrent use.
/// </remarks>
/// <param name="deployment">The Redis deployment. It connects on first use.</param>
/// <param name="clock">The clock for event timestamps.</param>
public sealed partial class StreamProducer(RedisDeployment deployment, TimeProvider clock)
{
    /// <summary>The maximum number of events in one call of <c>AppendAsync</c>.</summary>
    public const int MaxBatch = 10_000;

    private static readonly RedisScript s_append = RedisScript.Load<StreamProducer>("append-batch");
    private static readonly RedisScript s_schedule = RedisScript.Load<StreamProducer>("schedule-event");
    private static readonly RedisScript s_cancel = RedisScript.Load<StreamProducer>("cancel-event");

    private readonly RedisDeployment _deployment = deployment ?? throw new ArgumentNullException(nameof(deployment));
    private readonly TimeProvider _clock = clock ?? throw new ArgumentNullException(nameof(clock));
    private readonly PartitionRecords _records = new(deployment);

    // For each shard, the primary that does not support the IDMP option of XADD. After a failover, the producer tries the option again.
    private readonly ConcurrentDictionary<int, EndPoint> _withoutIdempotency = new();

    /// <summary>Checks that the topic's partitions match those recorded in Redis. If the topic is new, records its partitions.</summary>
    /// <remarks>
    /// The methods that append events include this check. Call this method at startup if only your own scripts append events, with
    /// <see cref="PrepareAppend"/>.
    /// </remarks>
    /// <param name="topic">The topic. If it has no partitions, there is nothing to check.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis.</exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time.</exception>
    /// <exception cref="RedisOutcomeUnknownException">No reply arrived in time.</exception>
    public async Task EnsurePartitionsAsync<T>(StreamTopic<T> topic, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        await _records.EnsureAsync(topic.Part.Topic, topic.Partitions, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Appends an event to its stream.</summary>
    /// <param name="topic">The topic to append to.</param>
    /// <param name="value">The event.</param>
    /// <param name="eventId">
    /// The id of the event, or null to generate a version 7 UUID. With your own id, Redis 8.6 and later append the event only once, even if
    /// you repeat the call within 100 s (the server's default).
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If the call is cancelled, the event may be appended anyway.
    /// </param>
    /// <returns>The id of the new stream entry.</returns>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis; nothing is appended.</exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time; nothing is appended.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost; the event may have been appended.</exception>
    // Without the priority, a call with "new(...)" would be ambiguous, because it could also mean a list.
    [OverloadResolutionPriority(1)]
    public async Task<string> AppendAsync<T>(StreamTopic<T> topic, T value, string? eventId = null,
        CancellationToken cancellationToken = default)
        where T : class
    {
        using var append = PrepareAppend(topic, value, eventId);
        return (await AppendAsync([append], () => AppendOneAsync(append, topic.EventType, eventId is not null, cancellationToken),
            cancellationToken).ConfigureAwait(false))[0];
    }

    /// <summary>
    /// Appends several events atomically, in the given order and in one round trip. Readers see either all of them or none. Within a
    /// stream, the new entries are consecutive.
    /// </summary>
    /// <param name="topic">The topic to append to.</param>
    /// <param name="values">The events, up to <see cref="MaxBatch"/>.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. After a cancellation, the events may still be appended.
    /// </param>
    /// <returns>The ids of the new stream entries, in the order of the events.</returns>
    /// <exception cref="ArgumentException">There are too many events.</exception>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis; nothing is appended.</exception>
    /// <exception cref="RedisServerException">
    /// Redis rejected the command, for example because a key does not hold a stream; nothing is appended.
    /// </exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time; nothing is appended.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost; the events may have been appended.</exception>
    public async Task<IReadOnlyList<string>> AppendAsync<T>(StreamTopic<T> topic, IEnumerable<T> values,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(values);
        var appends = new List<StreamAppend>();
        try
        {
            appends.AddRange(values.Select(value => PrepareAppend(topic, value)));
            return await AppendAsync(appends, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            // Each span started while the previous one was current. Disposing them in reverse order restores Activity.Current.
            appends.AsEnumerable().Reverse().ToList().ForEach(append => append.Dispose());
        }
    }

    /// <summary>Appends prepared events, which may belong to different streams. The caller disposes them afterwards.</summary>
    /// <inheritdoc cref="AppendAsync{T}(StreamTopic{T}, IEnumerable{T}, CancellationToken)"/>
    public async Task<IReadOnlyList<string>> AppendAsync(IReadOnlyList<StreamAppend> appends, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(appends);
        if (appends.Count > MaxBatch)
        {
            throw new ArgumentException($"{appends.Count} events cannot be appended at once. Append at most {MaxBatch} in each call, because "
                + "Redis runs no other command in the meantime.", nameof(appends));
        }
        return appends.Count == 0 ? [] : await AppendAsync(appends, () => AppendBatchAsync(appends, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Prepares an event for your own Lua script, so that the script can append it atomically with a state change.</summary>
    /// <remarks>
    /// Pass <see cref="StreamAppend.Stream"/> as a key and <see cref="StreamAppend.Fields"/> as arguments. The script appends the event
    /// with <c>redis.call('XADD', key, '*', unpack(fields))</c>.
    /// </remarks>
    /// <param name="topic">The topic to append to.</param>
    /// <param name="value">The event.</param>
    /// <param name="eventId">The id of the event, or null to generate a version 7 UUID.</param>
    /// <param name="occurredAt">The time when the event happened, or null for the current time.</param>
    /// <returns>The prepared event. Dispose it after the script has run, to end the trace span.</returns>
    public StreamAppend PrepareAppend<T>(StreamTopic<T> topic, T value, string? eventId = null, DateTimeOffset? occurredAt = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(value);
        if (eventId is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(eventId);
        }
        var at = occurredAt ?? _clock.GetUtcNow();
        eventId ??= Guid.CreateVersion7(at).ToString();
        var part = topic.PartitionOf(value, eventId);
        var activity = StartActivity(part.Part, eventId);
        var fields = new List<RedisValue>(24);
        StreamFields.AddMetadata(fields, eventId, topic.EventType, topic.SchemaVersion, at);
        // If nothing listens to the spans of this library, the event carries the caller's trace context.
        if ((activity ?? Activity.Current) is { } context)
        {
            DistributedContextPropagator.Current.Inject(context, fields, static (carrier, name, text) =>
            {
                if (name is StreamFields.TraceParent or StreamFields.TraceState)
                {
                    ((List<RedisValue>)carrier!).AddRange([name, text]);
                }
            });
        }
        topic.Encode(value, fields);
        return new StreamAppend(activity, part.Part, part.Partitions, eventId, [.. fields]);
    }

    /// <summary>Schedules an event for a later time.</summary>
    /// <remarks>
    /// When the event is due, a running consumer group appends it to the stream, and all groups receive it. Until then, you can replace the
    /// event by scheduling another one with the same id, or cancel it with <see cref="CancelScheduledAsync"/>.
    /// </remarks>
    /// <param name="topic">The topic to append to.</param>
    /// <param name="value">The event.</param>
    /// <param name="due">The time at which the event is due, or a delay.</param>
    /// <param name="eventId">The id of the event. In a topic with partitions, it replaces only an event in the same partition.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If the call is cancelled, the event may be scheduled anyway.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The id is empty. Or Redis is a cluster, and the topic has neither partitions nor a hash tag in its key.
    /// </exception>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis; nothing is scheduled.</exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time; nothing is scheduled.</exception>
    /// <exception cref="RedisOutcomeUnknownException">
    /// The reply was lost; the event may have been scheduled. You can safely repeat the call with the same id.
    /// </exception>
    public async Task ScheduleAsync<T>(
        StreamTopic<T> topic, T value, DueTime due, string eventId, CancellationToken cancellationToken = default)
        where T : class
    {
        using var scheduled = PrepareSchedule(topic, value, due, eventId);
        await AppendAsync([scheduled.Append], async () =>
        {
            await _deployment.EvaluateAsync(s_schedule, scheduled.Keys, scheduled.Arguments, cancellationToken).ConfigureAwait(false);
            return [];
        }, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Prepares a scheduled event for your own Lua script, so that the script can schedule it atomically with a state change.
    /// </summary>
    /// <inheritdoc cref="ScheduleAsync" path="/param"/>
    public ScheduledEvent PrepareSchedule<T>(StreamTopic<T> topic, T value, DueTime due, string eventId)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(eventId);
        var at = due.At(_clock)
            ?? throw new ArgumentOutOfRangeException(nameof(due), "The event must be due between the years 1 and 9999.");
        return new ScheduledEvent(PrepareAppend(topic, value, eventId, at), due, _deployment.ChannelPrefix);
    }

    /// <summary>Cancels a scheduled event that has not been appended to its stream yet.</summary>
    /// <param name="topic">
    /// The topic. To search only one partition, pass the result of <see cref="StreamTopic{T}.Partition(string)"/>.
    /// </param>
    /// <param name="eventId">The id of the event.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. If the call is cancelled, the event may be removed anyway.
    /// </param>
    /// <returns>true if the event was cancelled; false if it was already appended or never scheduled.</returns>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost; the event may have been cancelled.</exception>
    public async Task<bool> CancelScheduledAsync<T>(StreamTopic<T> topic, string eventId, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentException.ThrowIfNullOrWhiteSpace(eventId);
        var removed = await Task.WhenAll(topic.AllPartitions.Select(partition => _deployment.EvaluateAsync(
            s_cancel, StreamKeys.ScheduleOf(partition.Key), [eventId], cancellationToken))).ConfigureAwait(false);
        return removed.Any(wasScheduled => (bool)wasScheduled);
    }

    private async Task<IReadOnlyList<string>> AppendAsync(
        IReadOnlyList<StreamAppend> appends, Func<Task<string[]>> appendAsync, CancellationToken cancellationToken)
    {
        try
        {
            await _records.EnsureAsync(appends, cancellationToken).ConfigureAwait(false);
            var ids = await appendAsync().ConfigureAwait(false);
            for (var i = 0; i < ids.Length; i++)
            {
                appends[i].Succeeded(ids[i]);
            }
            return ids;
        }
        catch (Exception e)
        {
            foreach (var append in appends)
            {
                append.Failed(e);
            }
            // If this process does not know about the topic's partitions, XADD fails with WRONGTYPE, because the key holds the partition
            // record. In this case, throw a StreamPartitionsException, which explains the cause.
            foreach (var topic in appends.Where(a => a.Partitions is not { Count: > 1 }).Select(a => a.Part.Topic).Distinct())
            {
                await _records.ThrowIfPartitionedAsync(topic, e, cancellationToken).ConfigureAwait(false);
            }
            throw;
        }
    }

    private async Task<string[]> AppendOneAsync(
        StreamAppend append, string eventType, bool isRepeatable, CancellationToken cancellationToken)
    {
        var primary = _deployment.PrimaryOf(append.Stream);
        if (primary.Guard is not null)
        {
            // If there is a standby region, the server must check that this region is active. Only a script can do this.
            return await AppendBatchAsync([append], cancellationToken).ConfigureAwait(false);
        }
        // For the server, a plain XADD is three times as fast as the script.
        var id = (isRepeatable ? await TryAppendOnceAsync(primary, eventType, append, cancellationToken).ConfigureAwait(false) : null)
            ?? await AddAsync(append, [], repeatable: false, cancellationToken).ConfigureAwait(false);
        return [id];
    }

    private async Task<string[]> AppendBatchAsync(IReadOnlyList<StreamAppend> appends, CancellationToken cancellationToken)
        => (string[])(await _deployment.EvaluateAsync(s_append,
            [.. appends.Select(a => (RedisKey)a.Stream)], [.. appends.SelectMany(a => a.Packed)], cancellationToken)
                .ConfigureAwait(false))!;

    /// <summary>
    /// Appends the event, unless the server has recently appended an event with the same id. If the server does not support this check
    /// (before Redis 8.6), appends nothing and returns null.
    /// </summary>
    private async Task<string?> TryAppendOnceAsync(
        RedisPrimary primary, string producer, StreamAppend append, CancellationToken cancellationToken)
    {
        var node = primary.KnownEndPoint;
        if (_withoutIdempotency.TryGetValue(primary.Index, out var older) && older.Equals(node))
        {
            return null;
        }
        try
        {
            return await AddAsync(append, ["IDMP", producer, append.EventId], repeatable: true, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("ERR"))
        {
            if (node is not null)
            {
                _withoutIdempotency[primary.Index] = node;
            }
            return null;
        }
    }

    private async Task<string> AddAsync(StreamAppend append, object[] options, bool repeatable, CancellationToken cancellationToken)
        => (string)(await _deployment.RunAsync(append.Stream, database => database.ExecuteAsync(
            "XADD", [(RedisKey)append.Stream, .. options, "*", .. append.Fields], CommandFlags.DemandMaster),
            repeatable, cancellationToken).ConfigureAwait(false))!;

    private static Activity? StartActivity(StreamPart part, string eventId)
    {
        if (!CoordinationDiagnostics.ActivitySource.HasListeners())
        {
            return null;
        }
        // Hash tags may contain ids, but span names must have a low cardinality.
        var template = HashTag().Replace(part.Topic, "{}");
        // If several events are prepared for one script, make their spans siblings instead of nesting them.
        var parent = Activity.Current is { Kind: ActivityKind.Producer } before
            && before.Source == CoordinationDiagnostics.ActivitySource && before.ParentSpanId != default
            ? new ActivityContext(before.TraceId, before.ParentSpanId, before.ActivityTraceFlags, before.TraceStateString)
            : default;
        return CoordinationDiagnostics.ActivitySource.StartActivity($"send {template}", ActivityKind.Producer, parent,
            [
                .. StreamMetrics.Tags(part), new("messaging.operation.type", "send"), new("messaging.operation.name", "XADD"),
                new("messaging.message.id", eventId),
            ]);
    }

    [GeneratedRegex(@"\{[^}]+\}")]
    private static partial Regex HashTag();
}

/// <summary>An event that is ready to be appended, with its trace span. Dispose it after the event has been appended.</summary>
public sealed class StreamAppend : IDisposable
{
    private readonly Activity? _activity;

    internal StreamAppend(Activity? activity, StreamPart part, StreamPartitions? partitions, string eventId, RedisValue[] fields)
    {
        _activity = activity;
        Part = part;
        Partitions = partitions;
        EventId = eventId;
        Fields = fields;
    }

    /// <summary>Gets the key of the stream to append to.</summary>
    public string Stream => Part.Key;

    /// <summary>Gets the id of the event.</summary>
    public string EventId { get; }

    /// <summary>Gets the arguments for <c>XADD key *</c>: alternating field names and values.</summary>
    public RedisValue[] Fields { get; }

    internal StreamPart Part { get; }

    internal StreamPartitions? Partitions { get; }

    /// <summary>
    /// Gets the length of <see cref="Fields"/> followed by its elements. Scripts that append several events expect this format.
    /// </summary>
    internal IEnumerable<RedisValue> Packed => [Fields.Length, .. Fields];

    /// <summary>Adds the entry id to the trace span.</summary>
    public void Succeeded(string entryId) => _activity?.SetTag("redis.stream.entry_id", entryId);

    /// <summary>Marks the trace span as failed.</summary>
    public void Failed(Exception exception) => _activity.Fail(exception);

    /// <summary>Ends the trace span.</summary>
    public void Dispose() => _activity?.Dispose();
}
