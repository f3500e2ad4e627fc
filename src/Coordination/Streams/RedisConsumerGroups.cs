using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Applies each call to all partitions of a stream. The static methods work on one partition.</summary>
internal sealed class RedisConsumerGroups(
    RedisDeployment deployment, EventTypes events, DurableWriter writer, DefaultDurability defaults, IMarkStore marks) : IConsumerGroups
{
    private static readonly RedisScript s_change = RedisScript.Load<RedisConsumerGroups>("change-group", repeatable: true);
    private static readonly RedisScript s_restart = RedisScript.Load<RedisConsumerGroups>("restart-group", repeatable: true);
    private static readonly RedisScript s_changeTimer = RedisScript.Load<RedisConsumerGroups>("change-timer");
    private static readonly RedisScript s_describe
        = RedisScript.Load<RedisConsumerGroups>("describe-group", repeatable: true).ForAnyRegion();

    public async Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken = default)
    {
        var streams = await Task.WhenAll(events.Streams.Select(stream => stream.Name).Order(StringComparer.Ordinal).Select(async stream =>
        {
            var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
            var names = await Task.WhenAll(parts.Select(part => NamesAsync(deployment, part, cancellationToken))).ConfigureAwait(false);
            return await Task.WhenAll(names.SelectMany(ofPart => ofPart).Distinct().Order(StringComparer.Ordinal)
                .Select(group => DescribeAsync(stream, group, cancellationToken))).ConfigureAwait(false);
        })).ConfigureAwait(false);
        return [.. streams.SelectMany(groups => groups).OfType<ConsumerGroupStatus>()];
    }

    public async Task<ConsumerGroupStatus?> DescribeAsync(string stream, string group, CancellationToken cancellationToken = default)
        => Sum(stream, await InEachPartAsync(
            stream, group, part => DescribeAsync(deployment, part, group, cancellationToken), cancellationToken).ConfigureAwait(false));

    public async Task<bool> CreateAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken = default)
        => (await InEachPartAsync(stream, group, part => CreateAsync(deployment, part, group, from, cancellationToken), cancellationToken)
            .ConfigureAwait(false)).Contains(true);

    public async Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        var exists = await DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false) is not null;
        var epochs = await InEachPartAsync(stream, group, part => EpochAsync(deployment, part, group, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        // A later group with this name has a new epoch, so the marks of this one do not apply to it.
        var next = epochs.Max() + (exists ? 1 : 0);
        await RunDurablyAsync(s_change.EvenIfFull, stream, group, ["delete", next], cancellationToken).ConfigureAwait(false);
        await AbandonAsync(stream, group, next - 1, cancellationToken).ConfigureAwait(false);
        return exists;
    }

    public async Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken = default)
        => await DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false) is not null
            && await ChangeAsync(stream, group, "pause", cancellationToken).ConfigureAwait(false);

    public Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken = default)
        => ChangeAsync(stream, group, "resume", cancellationToken);

    public async Task<long> RestartAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken = default)
    {
        _ = await DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false)
            ?? throw new InvalidOperationException($"The stream '{stream}' has no group '{group}'.");
        // Check all partitions first, so that one that was trimmed does not leave the others restarted.
        var next = await RunAsync(epoch: 0).ConfigureAwait(false) + 1;
        await RunAsync(next).ConfigureAwait(false);
        await AbandonAsync(stream, group, next - 1, cancellationToken).ConfigureAwait(false);
        return next;

        async Task<long> RunAsync(long epoch)
        {
            var epochs = await RunDurablyAsync(s_restart, stream, group, [from.AfterId, epoch], cancellationToken).ConfigureAwait(false);
            return epochs.Min() >= 0 ? epochs.Max() : throw new InvalidOperationException(
                $"The group '{group}' cannot restart after entry {from}, because later events of '{stream}' may have been deleted. "
                + "Start at a later position.");
        }
    }

    public async Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default)
        => (await InEachScheduleAsync(stream, (database, key) => database.SortedSetLengthAsync(key, flags: CommandFlags.DemandMaster),
            cancellationToken).ConfigureAwait(false)).Sum();

    public async Task<IReadOnlyList<ScheduledEvent>> ListScheduledAsync(
        string stream, int count = 100, CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, 10_000);
        var timers = await InEachScheduleAsync(
            stream, (database, key) => database.SortedSetRangeByRankWithScoresAsync(key, 0, count - 1, flags: CommandFlags.DemandMaster),
            cancellationToken).ConfigureAwait(false);
        return [.. timers.SelectMany(ofPart => ofPart).OrderBy(timer => timer.Score).Take(count).Select(timer =>
        {
            var name = timer.Element.ToString().Split(':', 2);
            return new ScheduledEvent(name[0], name[^1], DateTimeOffset.FromUnixTimeMilliseconds((long)timer.Score));
        })];
    }

    /// <summary>Cancels a timer, or makes it due now. Returns false if the timer with this event id does not exist.</summary>
    public async Task<bool> ChangeTimerAsync(string stream, string timer, string eventId, bool cancel, CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        var results = await Task.WhenAll(parts.Select(
            part => RunDurablyAsync(s_changeTimer, part, StreamKeys.ScheduleOf(part.Key), [timer, eventId, cancel], cancellationToken)))
            .ConfigureAwait(false);
        return results.Contains(1);
    }

    /// <summary>Returns the state of a group, or null if the group does not exist.</summary>
    public static async Task<ConsumerGroupStatus?> DescribeAsync(
        RedisDeployment deployment, StreamPart part, string group, CancellationToken cancellationToken)
    {
        var reply = (long[])(await deployment.EvaluateAsync(
            s_describe, [.. KeysOf(part, group), StreamKeys.DeadLettersOf(part.Key), StreamKeys.ScheduleOf(part.Key)[0]], [group],
            cancellationToken).ConfigureAwait(false))!;
        return reply is [var lag, var pending, var oldest, var consumers, var deadLetters, var silence, var isPaused]
            ? new(part.Stream, group, lag < 0 ? null : lag, pending, Age(oldest), consumers, deadLetters, Age(silence))
            {
                IsPaused = isPaused == 1,
            }
            : null;

        static TimeSpan? Age(long milliseconds) => milliseconds < 0 ? null : TimeSpan.FromMilliseconds(milliseconds);
    }

    public static async Task<string[]> NamesAsync(RedisDeployment deployment, StreamPart part, CancellationToken cancellationToken)
        => Array.ConvertAll(await InfoAsync(deployment, part, cancellationToken).ConfigureAwait(false), g => StreamKeys.GroupOf(g.Name));

    public static Task<StreamGroupInfo[]> InfoAsync(RedisDeployment deployment, StreamPart part, CancellationToken cancellationToken)
        => UnlessAsync("ERR no such key", [], deployment.RunAsync(
            part.Key, database => database.StreamGroupInfoAsync(part.Key, CommandFlags.DemandMaster), repeatable: true, cancellationToken));

    /// <returns>true if the group was created; false if it already exists.</returns>
    public static async Task<bool> CreateAsync(
        RedisDeployment deployment, StreamPart part, string group, StartPosition from, CancellationToken cancellationToken)
        => (bool)await deployment.EvaluateAsync(s_change, KeysOf(part, group), [group, "create", from.AfterId], cancellationToken)
            .ConfigureAwait(false);

    public static async Task<long> EpochAsync(
        RedisDeployment deployment, StreamPart part, string group, CancellationToken cancellationToken)
    {
        var key = StreamKeys.StateOf(part.Key, group);
        return (long)await deployment.RunAsync(
            key, database => database.HashGetAsync(key, "epoch", CommandFlags.DemandMaster), repeatable: true, cancellationToken)
            .ConfigureAwait(false);
    }

    private static RedisKey[] KeysOf(StreamPart part, string group) => [part.Key, StreamKeys.StateOf(part.Key, group)];

    private static ConsumerGroupStatus? Sum(string stream, ConsumerGroupStatus?[] parts)
        => parts.OfType<ConsumerGroupStatus>().ToList() is [var first, ..] found
            // If the lag of one partition is unknown, the total is unknown too. Sum would ignore this partition.
            ? new(stream, first.Group, found.Exists(s => s.Lag is null) ? null : found.Sum(s => s.Lag), found.Sum(s => s.Pending),
                found.Max(s => s.OldestPendingAge), found.Max(s => s.Consumers), found.Sum(s => s.DeadLetters), found.Max(s => s.SilentFor))
            {
                IsPaused = found.Exists(s => s.IsPaused),
            }
            : null;

    /// <summary>Returns the result of a command, or a substitute if Redis replies with an expected error.</summary>
    private static async Task<T> UnlessAsync<T>(string error, T substitute, Task<T> command)
    {
        try
        {
            return await command.ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode(error))
        {
            return substitute;
        }
    }

    /// <summary>Removes what a group has left unfinished, up to an epoch.</summary>
    private Task<bool[]> AbandonAsync(string stream, string group, long epoch, CancellationToken cancellationToken)
        => InEachPartAsync(stream, group, async part =>
        {
            var keys = StreamKeys.MarksOf(stream, part.Key, group, epoch, null, eventId: "");
            await Marks.AbandonAllAsync(marks, keys, cancellationToken).ConfigureAwait(false);

            var attempts = StreamKeys.AttemptsOf(part.Key, StreamKeys.NameOf(group, epoch));
            return await deployment.RunAsync(
                attempts,
                database => database.KeyDeleteAsync(attempts, CommandFlags.DemandMaster),
                repeatable: true,
                cancellationToken).ConfigureAwait(false);
        }, cancellationToken);

    private async Task<bool> ChangeAsync(string stream, string group, string operation, CancellationToken cancellationToken)
        => (await RunDurablyAsync(s_change.EvenIfFull, stream, group, [operation, ""], cancellationToken).ConfigureAwait(false))
            .Contains(1);

    /// <summary>Runs a script in each partition, and waits for the replicas, so that a failover does not undo it.</summary>
    private Task<long[]> RunDurablyAsync(
        RedisScript script, string stream, string group, RedisValue[] arguments, CancellationToken cancellationToken)
        => InEachPartAsync(
            stream, group, part => RunDurablyAsync(script, part, KeysOf(part, group), [group, .. arguments], cancellationToken),
            cancellationToken);

    /// <summary>Runs a script whose last argument is the channel that wakes the consumers of a partition.</summary>
    private async Task<long> RunDurablyAsync(
        RedisScript script, StreamPart part, RedisKey[] keys, RedisValue[] arguments, CancellationToken cancellationToken)
    {
        var durability = await defaults.ForAsync(part.Key, cancellationToken).ConfigureAwait(false);
        var channel = deployment.ChannelPrefix + StreamKeys.ChannelOf(part.Key);
        return (long)await writer.EvaluateAsync(script, keys, [.. arguments, channel], durability, cancellationToken).ConfigureAwait(false);
    }

    private async Task<T[]> InEachScheduleAsync<T>(
        string stream, Func<IDatabase, RedisKey, Task<T>> readAsync, CancellationToken cancellationToken)
        => await Task.WhenAll((await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false))
            .Select(part => StreamKeys.ScheduleOf(part.Key)[0])
            .Select(key => deployment.RunAsync(key, database => readAsync(database, key), repeatable: true, cancellationToken)))
            .ConfigureAwait(false);

    private async Task<T[]> InEachPartAsync<T>(
        string stream, string group, Func<StreamPart, Task<T>> callAsync, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(parts.Select(callAsync)).ConfigureAwait(false);
    }
}
