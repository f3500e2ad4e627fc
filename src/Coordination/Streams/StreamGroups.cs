using AspireRedis.Coordination.Failover;
using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Inspects, creates and deletes consumer groups.</summary>
/// <remarks>
/// All methods throw <see cref="RedisUnavailableException"/> if no primary accepted the command in time, and
/// <see cref="RedisOutcomeUnknownException"/> if the reply was lost. In the second case, the group may have been created or deleted.
/// Safe for concurrent use.
/// </remarks>
/// <param name="deployment">The Redis deployment. It connects on first use.</param>
public sealed class StreamGroups(RedisDeployment deployment)
{
    private static readonly RedisScript s_describe = RedisScript.Load<StreamGroups>("describe-group", repeatable: true).ForAnyRegion();

    private readonly RedisDeployment _deployment = deployment ?? throw new ArgumentNullException(nameof(deployment));

    /// <summary>Returns the state of a group, or null if the group does not exist.</summary>
    public async Task<StreamGroupStatus?> DescribeAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var reply = (long[])(await _deployment.EvaluateAsync(
            s_describe, [stream, StreamKeys.DeadLettersOf(stream)], [group], cancellationToken).ConfigureAwait(false))!;
        return reply is [var lag, var pending, var oldest, var consumers, var deadLetters, var silence]
            ? new StreamGroupStatus(lag < 0 ? null : lag, pending, Age(oldest), consumers, deadLetters) { SilentFor = Age(silence) }
            : null;

        static TimeSpan? Age(long milliseconds) => milliseconds < 0 ? null : TimeSpan.FromMilliseconds(milliseconds);
    }

    /// <summary>Returns the state of a group in all partitions of a topic, or null if the group does not exist.</summary>
    /// <remarks>
    /// The lag and the numbers of pending entries and dead letters are totals. The ages and the number of consumers are the highest values
    /// of all partitions.
    /// </remarks>
    public Task<StreamGroupStatus?> DescribeAsync<T>(StreamTopic<T> topic, string group, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        return DescribeAsync([.. topic.AllPartitions.Select(p => p.Key)], group, cancellationToken);
    }

    /// <inheritdoc cref="DescribeAsync{T}"/>
    internal async Task<StreamGroupStatus?> DescribeAsync(
        IReadOnlyList<string> streams, string group, CancellationToken cancellationToken)
    {
        var all = await Task.WhenAll(streams.Select(stream => DescribeAsync(stream, group, cancellationToken))).ConfigureAwait(false);
        return all.OfType<StreamGroupStatus>().ToList() is { Count: > 0 } found
            // If the lag of one partition is unknown, the total is unknown too. Sum would ignore this partition.
            ? new StreamGroupStatus(found.Exists(s => s.Lag is null) ? null : found.Sum(s => s.Lag), found.Sum(s => s.Pending),
                found.Max(s => s.OldestPendingAge), found.Max(s => s.Consumers), found.Sum(s => s.DeadLetters))
            {
                SilentFor = found.Max(s => s.SilentFor),
            }
            : null;
    }

    /// <summary>Returns the names of the groups of a stream. The list is empty if the stream does not exist.</summary>
    public async Task<IReadOnlyList<string>> NamesAsync(string stream, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        try
        {
            return [.. (await _deployment.RunAsync(
                stream, database => database.StreamGroupInfoAsync(stream, CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                    .ConfigureAwait(false))
                .Select(g => g.Name)];
        }
        catch (RedisServerException e) when (e.HasCode("ERR no such key"))
        {
            return [];
        }
    }

    /// <summary>Returns the names of the groups of a topic, in alphabetical order.</summary>
    public async Task<IReadOnlyList<string>> NamesAsync<T>(StreamTopic<T> topic, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(topic);
        var names = await Task.WhenAll(topic.AllPartitions.Select(p => NamesAsync(p.Key, cancellationToken))).ConfigureAwait(false);
        return [.. names.SelectMany(n => n).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal)];
    }

    /// <summary>
    /// Creates a group that starts to read at a given position. Use it to replay old events without affecting other groups.
    /// </summary>
    /// <remarks>
    /// To replay, run a <see cref="ConsumerGroup{T}"/> with the name of this group. Delete the group afterwards, because entries that it
    /// has not handled are never trimmed. The group skips requeued dead letters of other groups.
    /// </remarks>
    /// <returns>true if the group was created; false if a group with this name already exists.</returns>
    public async Task<bool> CreateAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        try
        {
            return await _deployment.RunAsync(
                stream, database => database.StreamCreateConsumerGroupAsync(stream, group, from.AfterId, createStream: true),
                repeatable: false, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("BUSYGROUP"))
        {
            return false;
        }
    }

    /// <summary>Deletes a group. Stop its instances first, because a running instance creates the group again.</summary>
    /// <returns>true if the group existed; otherwise, false.</returns>
    public async Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        try
        {
            return await _deployment.RunAsync(
                stream, database => database.StreamDeleteConsumerGroupAsync(stream, group), repeatable: false, cancellationToken)
                    .ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("ERR The XGROUP subcommand requires the key to exist."))
        {
            return false;
        }
    }
}

/// <summary>The state of a consumer group.</summary>
/// <param name="Lag">
/// The number of entries that have not been delivered yet; null if Redis does not know it, for example after entries were deleted.
/// </param>
/// <param name="Pending">The number of entries that were delivered but not acknowledged yet.</param>
/// <param name="OldestPendingAge">
/// The time since the oldest pending entry was appended, by the server's clock; null if no entry is pending.
/// </param>
/// <param name="Consumers">The number of consumer names in the group, including those of stopped instances.</param>
/// <param name="DeadLetters">The number of dead letters of the stream, for all groups.</param>
public sealed record StreamGroupStatus(long? Lag, long Pending, TimeSpan? OldestPendingAge, long Consumers, long DeadLetters)
{
    /// <summary>
    /// Gets the time since a consumer last requested entries. The value is null if no undelivered entries are waiting, or if the group has
    /// no consumers.
    /// </summary>
    public TimeSpan? SilentFor { get; init; }
}

/// <summary>The position in a stream from which a group starts to read.</summary>
public readonly record struct StartPosition
{
    private readonly string? _after;

    private StartPosition(string after) => _after = after;

    /// <summary>Gets the position before the oldest entry in the stream.</summary>
    public static StartPosition Beginning => default;

    /// <summary>Gets the position after the newest entry. The group then receives only entries that are appended from now on.</summary>
    public static StartPosition End => new("$");

    /// <summary>Gets the id after which the group starts to read, in the format of <c>XGROUP CREATE</c>.</summary>
    public string AfterId => _after ?? "0-0";

    /// <summary>
    /// Returns the position of the first entry that was appended at <paramref name="time"/> or later, by the server's clock.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The time is before 1970.</exception>
    public static StartPosition At(DateTimeOffset time)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(time, DateTimeOffset.UnixEpoch);
        return Before((ulong)time.ToUnixTimeMilliseconds(), 0);
    }

    /// <summary>
    /// Returns the position of an entry, which the group then receives first. If the entry no longer exists, the group starts with the
    /// next one.
    /// </summary>
    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    public static StartPosition From(string entryId)
    {
        var (ms, sequence) = StreamEntryId.Parse(entryId);
        return Before(ms, sequence);
    }

    /// <summary>Returns the position after an entry.</summary>
    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    public static StartPosition After(string entryId) => new(StreamEntryId.Normalise(entryId));

    /// <inheritdoc/>
    public override string ToString() => AfterId;

    private static StartPosition Before(ulong ms, ulong sequence)
        => (ms, sequence) switch
        {
            (0, 0) => Beginning,
            (_, 0) => new(string.Create(CultureInfo.InvariantCulture, $"{ms - 1}-{ulong.MaxValue}")),
            _ => new(string.Create(CultureInfo.InvariantCulture, $"{ms}-{sequence - 1}")),
        };
}
