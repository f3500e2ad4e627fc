namespace AspireRedis.Coordination;

/// <summary>Inspects and controls consumer groups, including those of other services.</summary>
/// <remarks>
/// All methods throw a <see cref="PartitionException"/> if the stream is partitioned differently in Redis than in this
/// instance. They throw a <see cref="RedisUnavailableException"/> if no primary accepted a command in time, and a
/// <see cref="RedisOutcomeUnknownException"/> if a reply was lost. In the last case, the change may have been made, and
/// you can repeat the call. The same holds for a <see cref="NotDurableException"/>, which means that the replicas have
/// not acknowledged a change. Safe for concurrent use.
/// </remarks>
public interface IConsumerGroups
{
    /// <summary>
    /// Returns all groups of the streams that this instance has configured, handles, or has published to. The list is ordered by stream and
    /// group.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns the state of a group, or null if the group does not exist.</summary>
    /// <param name="stream">The name of the stream, such as <c>events:order-placed</c>; see <see cref="EventOptions.Stream"/>.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<ConsumerGroupStatus?> DescribeAsync(
        string stream,
        string group,
        CancellationToken cancellationToken = default);

    /// <summary>Creates a group before its first handler starts. From now on, the stream keeps all events for this group.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="from">The position at which the group starts to read in each partition.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the group was created; false if it already exists.</returns>
    Task<bool> CreateAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default);

    /// <summary>Deletes a group. Stop its instances first, because a running instance creates the group again.</summary>
    /// <remarks>A later group with the same name starts afresh, so its final commits take effect again.</remarks>
    /// <inheritdoc cref="DescribeAsync" path="/param"/>
    /// <returns>true if the group existed; otherwise, false.</returns>
    Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default);

    /// <summary>Pauses a group in all instances, including those that start later. The stream keeps its events.</summary>
    /// <remarks>
    /// Running handlers continue, and for another 50 ms a worker may start events that it has already fetched. After 2 s, no
    /// further step begins.
    /// </remarks>
    /// <inheritdoc cref="DescribeAsync" path="/param"/>
    /// <returns>true if the group exists; otherwise, false.</returns>
    Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken = default);

    /// <summary>Resumes a paused group, and ends the wait that a handler has asked for the whole group.</summary>
    /// <inheritdoc cref="DescribeAsync" path="/param"/>
    /// <returns>true if the group exists; otherwise, false.</returns>
    Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken = default);

    /// <summary>Makes a group handle its events again. Its instances keep running.</summary>
    /// <remarks>
    /// <b>The final commits of the group take effect again</b>, including the events that they publish. So a handler
    /// that adds to a total adds twice. To rebuild data, use a projection instead.
    /// The group's dead letters of the events that it handles again are deleted, so that a requeue cannot apply them once more.
    /// Unfinished events before <paramref name="from"/> are dropped, and a paused group stays paused. If the call fails
    /// with an error of Redis, only some partitions may have restarted, so repeat it.
    /// </remarks>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="from">The position at which the group starts to read in each partition. A future time means the end.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The number of times that a group with this name has been restarted or deleted.</returns>
    /// <exception cref="InvalidOperationException">
    /// The group does not exist. Or events were trimmed, and <paramref name="from"/> is not after the oldest one that remains.
    /// </exception>
    Task<long> RestartAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default);

    /// <summary>Returns the number of events that are scheduled for a stream, including overdue ones.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default);

    /// <summary>Returns the fairness keys with the most unfinished events, and the paused keys. The largest comes first.</summary>
    /// <remarks>Only running instances sort events by key, so newer events are missing while the group is stopped.</remarks>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="count">The maximum number of large keys, and of paused keys, from 1 to 1,000.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentOutOfRangeException">The count is out of range.</exception>
    Task<IReadOnlyList<KeyBacklog>> ListBacklogsAsync(
        string stream,
        string group,
        int count = 10,
        CancellationToken cancellationToken = default);

    /// <summary>Stops a group from starting the events of a fairness key, in all its streams. Running handlers continue.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="group">The name of the group.</param>
    /// <param name="key">The fairness key, which need not have events yet.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the group exists; otherwise, false.</returns>
    /// <exception cref="ArgumentException">The key is empty or too long, or contains a control character.</exception>
    Task<bool> PauseKeyAsync(string stream, string group, string key, CancellationToken cancellationToken = default);

    /// <summary>Ends the pause of a fairness key, and the wait that a handler has asked for the whole key.</summary>
    /// <inheritdoc cref="PauseKeyAsync"/>
    Task<bool> ResumeKeyAsync(string stream, string group, string key, CancellationToken cancellationToken = default);

    /// <summary>Makes a group skip the waiting events of a fairness key, including those that wait for a retry.</summary>
    /// <remarks>
    /// No <see cref="IGiveUpHandler{T}"/> runs, and there are no dead letters. Other groups still get the events.
    /// Running events are not skipped, so pause the key first, and let its handlers end.
    /// </remarks>
    /// <inheritdoc cref="PauseKeyAsync" path="/param"/>
    /// <returns>The number of skipped events, which is too low if a reply was lost.</returns>
    /// <exception cref="ArgumentException">The key is empty or too long, or contains a control character.</exception>
    Task<long> DeleteBacklogAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default);

    /// <summary>Deletes the matching events that every group has handled, for example those with the data of a customer.</summary>
    /// <remarks>
    /// The call reads the whole stream, and then copies it to remove the bytes of deleted events and dead letters. Repeat it until
    /// <see cref="ErasedEvents.IsComplete"/> is true. It does not change the history of a record. A stream without groups counts
    /// as handled.
    /// </remarks>
    /// <typeparam name="TEvent">The type of the events.</typeparam>
    /// <param name="predicate">Returns true for an event that should be deleted.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<ErasedEvents> EraseAsync<TEvent>(Func<TEvent, bool> predicate, CancellationToken cancellationToken = default)
        where TEvent : class;
}
