namespace AspireRedis.Coordination;

/// <summary>Lists, requeues and deletes dead letters: events that a consumer group could not handle.</summary>
/// <remarks>
/// <para>
/// Methods with a filter go through one partition after another, oldest first. One call examines up to 100,000 dead letters, and returns a
/// cursor with which the next call continues.
/// </para>
/// All methods throw a <see cref="PartitionException"/> if the stream is partitioned differently in Redis than in this
/// instance. They throw a <see cref="RedisUnavailableException"/> if no primary accepted a command in time, and a
/// <see cref="RedisOutcomeUnknownException"/> if a reply was lost. In the last case, the change may have been made, and
/// you can repeat the call. Safe for concurrent use.
/// </remarks>
public interface IDeadLetters
{
    /// <summary>The maximum number of dead letters that one call lists or requeues.</summary>
    const int MaxPage = 1000;

    /// <summary>Returns a page of the dead letters of a stream. A page ends early once it has about 16 MB of text.</summary>
    /// <param name="stream">The name of the stream, such as <c>events:order-placed</c>; see <see cref="EventOptions.Stream"/>.</param>
    /// <param name="filter">The filter; null for all dead letters.</param>
    /// <param name="cursor">The value of <c>Next</c> from the previous call; null for the first call.</param>
    /// <param name="count">The maximum number of dead letters, from 1 to <see cref="MaxPage"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The cursor is invalid, or the count is out of range.</exception>
    Task<Page<DeadLetter>> ListAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = 100,
        CancellationToken cancellationToken = default);

    /// <summary>Counts the dead letters that match a filter.</summary>
    /// <inheritdoc cref="ListAsync"/>
    Task<DeadLetterBatch> CountAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Requeues the dead letters that match a filter. Skips and counts those that are
    /// <see cref="DeadLetter.IsCompensated">compensated</see>.
    /// </summary>
    /// <remarks>If a requeued event fails again, this call does not requeue it again, nor do calls with the returned cursor.</remarks>
    /// <inheritdoc cref="ListAsync"/>
    Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter = null,
        string? cursor = null,
        int count = MaxPage,
        CancellationToken cancellationToken = default);

    /// <summary>
    /// Requeues the dead letters that match a filter, optionally also the <see cref="DeadLetter.IsCompensated">compensated</see> ones.
    /// </summary>
    /// <remarks>If a requeued event fails again, this call does not requeue it again, nor do calls with the returned cursor.</remarks>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="filter">The filter; null for all dead letters.</param>
    /// <param name="evenIfCompensated">true to confirm that compensated events may be handled again; false to skip them.</param>
    /// <param name="cursor">The value of <c>Next</c> from the previous call; null for the first call.</param>
    /// <param name="count">The maximum number of dead letters, from 1 to <see cref="MaxPage"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="ArgumentException">The cursor is invalid, or the count is out of range.</exception>
    Task<DeadLetterBatch> RequeueAllAsync(
        string stream,
        DeadLetterFilter? filter,
        bool evenIfCompensated,
        string? cursor = null,
        int count = MaxPage,
        CancellationToken cancellationToken = default);

    /// <summary>Returns a dead letter, or null if it does not exist.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="id">The value of <see cref="DeadLetter.Id"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken = default);

    /// <summary>
    /// Appends a dead letter to its stream again, with the same event id. Only the group that could not handle it receives it.
    /// </summary>
    /// <inheritdoc cref="FindAsync" path="/param"/>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    /// <exception cref="InvalidOperationException">The dead letter is <see cref="DeadLetter.IsCompensated">compensated</see>.</exception>
    Task<string?> RequeueAsync(string stream, string id, CancellationToken cancellationToken = default);

    /// <summary>Requeues a dead letter, optionally even if it is <see cref="DeadLetter.IsCompensated">compensated</see>.</summary>
    /// <param name="stream">The name of the stream.</param>
    /// <param name="id">The value of <see cref="DeadLetter.Id"/>.</param>
    /// <param name="evenIfCompensated">true to confirm that a compensated event may be handled again; otherwise, false.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    /// <exception cref="InvalidOperationException">The dead letter is compensated, and the call does not confirm the requeue.</exception>
    Task<string?> RequeueAsync(string stream, string id, bool evenIfCompensated, CancellationToken cancellationToken = default);

    /// <summary>Deletes a dead letter permanently.</summary>
    /// <remarks>Its bytes can stay in snapshots until you call <see cref="IConsumerGroups.EraseAsync"/>.</remarks>
    /// <inheritdoc cref="FindAsync" path="/param"/>
    /// <returns>true if the dead letter existed; otherwise, false.</returns>
    Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken = default);
}

/// <summary>The result of a call that counts or requeues dead letters.</summary>
/// <param name="Count">The number of dead letters that this call has counted or requeued.</param>
/// <param name="Next">The cursor for the next call; null if there are no more dead letters.</param>
public sealed record DeadLetterBatch(int Count, string? Next)
{
    /// <summary>
    /// Gets the number of matching dead letters that this call has not requeued, because they are
    /// <see cref="DeadLetter.IsCompensated">compensated</see>.
    /// </summary>
    public int Skipped { get; init; }
}
