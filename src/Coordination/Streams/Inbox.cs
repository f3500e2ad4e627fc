using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The options of an <see cref="Inbox"/>.</summary>
public sealed class InboxOptions
{
    /// <summary>
    /// Gets or sets how long the inbox remembers a handled event. Within this time, it recognizes retries, requeued dead letters and events
    /// that were appended twice. Default 7 days.
    /// </summary>
    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromDays(7);
}

/// <summary>The result of <see cref="Inbox.CommitAsync"/>.</summary>
/// <param name="IsFirst">
/// true if the function in the script ran; false if the event had already been handled, and the entry was only acknowledged.
/// </param>
/// <param name="Value">The first return value of that function; null if it did not run.</param>
public sealed record InboxResult(bool IsFirst, RedisResult Value);

/// <summary>Ensures that a handler changes data in Redis only once, even if its event is delivered more than once.</summary>
/// <remarks>
/// Write a Lua script that passes a function to <c>inbox</c>. This function changes the data:
/// <code>
/// --@include inbox
/// return inbox(function(keys, args)
///   if redis.call('HGET', keys[1], 'status') ~= 'placed' then return 0, false end  -- false: the events are not appended
///   redis.call('HSET', keys[1], 'status', args[1])
///   return 1
/// end)
/// </code>
/// In the same atomic step, <c>inbox</c> appends the resulting events, records the event id and acknowledges the entry. Redis does not roll
/// back a failed script, so check everything that can fail before you write.
/// <para>
/// Each recorded event id takes about 200 bytes. You can save this memory if the data itself shows that the event was handled, as
/// <c>status</c> does above. To do so, pass false as the second argument of <c>inbox</c>. The function then runs again for a repeated
/// delivery, and must not change anything. <see cref="InboxResult.IsFirst"/> is always true in this case.
/// </para>
/// For changes outside Redis, use <see cref="StreamMessage{T}.EventId"/> as the idempotency key. Safe for concurrent use.
/// </remarks>
public sealed class Inbox
{
    private readonly DurableWriter _writer;
    private readonly long _retentionMs;
    private readonly PartitionRecords _records;

    /// <summary>Initializes the inbox.</summary>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of range.</exception>
    public Inbox(DurableWriter writer, IOptions<InboxOptions> options)
    {
        ArgumentNullException.ThrowIfNull(writer);
        ArgumentNullException.ThrowIfNull(options);
        ArgumentOutOfRangeException.ThrowIfLessThan(options.Value.RetentionPeriod, TimeSpan.FromSeconds(1));
        _writer = writer;
        _retentionMs = (long)options.Value.RetentionPeriod.TotalMilliseconds;
        _records = new PartitionRecords(writer.Deployment);
    }

    /// <summary>
    /// Runs the script, unless the consumer group has already handled the event. The handler must then return
    /// <see cref="HandlerResult.Acknowledged"/>.
    /// </summary>
    /// <param name="cause">The event that the handler received.</param>
    /// <param name="script">The script, which includes <c>inbox</c>.</param>
    /// <param name="keys">The keys for the function in the script.</param>
    /// <param name="arguments">The arguments for the function in the script.</param>
    /// <param name="events">
    /// The events to append, prepared with <see cref="StreamProducer.PrepareAppend"/>. Derive their ids from the id of
    /// <paramref name="cause"/>.
    /// </param>
    /// <param name="durability">The failures that the changes must survive after the method has returned.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. After a cancellation, the script may still run.
    /// </param>
    /// <exception cref="LeaseLostException">
    /// Another instance has taken over the partition and handles the event; nothing was changed.
    /// </exception>
    /// <exception cref="StreamPartitionsException">
    /// The topic of a resulting event has different partitions in Redis; nothing was changed.
    /// </exception>
    /// <exception cref="NotDurableException">The changes were made, but not enough replicas acknowledged them in time.</exception>
    /// <exception cref="RedisServerException">The script failed; the entry is not acknowledged.</exception>
    /// <exception cref="DurabilityNotSupportedException">
    /// The Redis deployment does not support this durability; nothing was changed.
    /// </exception>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time; nothing was changed.</exception>
    /// <exception cref="RedisOutcomeUnknownException">The reply was lost; the changes may have been made.</exception>
    public async Task<InboxResult> CommitAsync<T>(
        StreamMessage<T> cause, RedisScript script, RedisKey[] keys, RedisValue[] arguments, IReadOnlyList<StreamAppend> events,
        Durability durability = Durability.Memory, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(cause);
        ArgumentNullException.ThrowIfNull(script);
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentNullException.ThrowIfNull(arguments);
        ArgumentNullException.ThrowIfNull(events);
        try
        {
            await _records.EnsureAsync(events, cancellationToken).ConfigureAwait(false);
            var reply = await cause.EvaluateAsync(_writer, script,
                [cause.Topic.Key, StreamKeys.InboxOf(cause.Topic.Key, cause.Group, cause.EventId),
                    .. events.Select(e => (RedisKey)e.Stream), .. keys],
                [cause.Group, cause.EntryId, cause.IsDurable ? "" : cause.EventId, _retentionMs,
                    events.Count, .. events.SelectMany(e => e.Packed), .. arguments],
                durability, cancellationToken).ConfigureAwait(false);
            return new InboxResult((int)reply[0] == 1, reply[1]);
        }
        catch (Exception e)
        {
            foreach (var append in events)
            {
                append.Failed(e);
            }
            throw;
        }
    }
}
