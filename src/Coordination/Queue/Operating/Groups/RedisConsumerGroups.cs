using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Applies each call to all partitions of a stream. The static methods work on one partition.</summary>
internal sealed partial class RedisConsumerGroups(
    RedisDeployment deployment,
    EventTypes events,
    DurableWriter writer,
    DefaultDurability defaults,
    Func<ConsumerGroupRegistration, CancellationToken, Task<int>> countConsumersAsync) : IConsumerGroups
{
    private const CommandFlags Flags = CommandFlags.DemandMaster;

    private static readonly RedisScript s_change = Load("change-group");
    private static readonly RedisScript s_restart = Load("restart-group");
    private static readonly RedisScript s_describe = Load("describe-group").ForAnyRegion();
    private static readonly RedisScript s_changeTimer = RedisScript.Load<RedisConsumerGroups>("change-timer");

    public async Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken = default)
    {
        var names = events.Streams.Select(stream => stream.Name).Order(StringComparer.Ordinal);
        var streams = await Task.WhenAll(names.Select(DescribeGroupsAsync)).ConfigureAwait(false);
        return [.. streams.SelectMany(groups => groups).OfType<ConsumerGroupStatus>()];

        async Task<ConsumerGroupStatus?[]> DescribeGroupsAsync(string stream)
        {
            var parts = await InEachPartAsync(
                stream, part => NamesAsync(deployment, part, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
            var groups = parts.SelectMany(ofPart => ofPart).Distinct().Order(StringComparer.Ordinal);
            return await Task.WhenAll(groups.Select(group => DescribeAsync(stream, group, cancellationToken)))
                .ConfigureAwait(false);
        }
    }

    public async Task<ConsumerGroupStatus?> DescribeAsync(
        string stream,
        string group,
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var parts = await InEachPartAsync(
            stream,
            part => DescribeAsync(deployment, part, group, cancellationToken),
            cancellationToken).ConfigureAwait(false);
        var consumers = await countConsumersAsync(new(stream, group), cancellationToken).ConfigureAwait(false);
        return Sum([.. parts.OfType<ConsumerGroupStatus>()], consumers);
    }

    public async Task<bool> CreateAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var created = await InEachPartAsync(
            stream,
            part => CreateAsync(deployment, part, group, from, cancellationToken),
            cancellationToken).ConfigureAwait(false);
        return created.Contains(true);
    }

    public async Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        var exists = await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false);
        var epochs = await InEachPartAsync(
            stream,
            part => EpochAsync(deployment, part, group, cancellationToken),
            cancellationToken).ConfigureAwait(false);

        // A later group with this name gets a new epoch number, so it does not skip the events that this one handled.
        var next = epochs.Max() + (exists ? 1 : 0);
        await RunDurablyAsync(s_change.EvenIfFull, stream, group, ["delete", next], cancellationToken)
            .ConfigureAwait(false);
        return exists;
    }

    public async Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        if (!await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false))
        {
            return false;
        }

        return await ChangeAsync(stream, group, "pause", cancellationToken).ConfigureAwait(false);
    }

    public Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken = default)
        => ChangeAsync(stream, group, "resume", cancellationToken);

    public async Task<long> RestartAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default)
    {
        if (!await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false))
        {
            throw new InvalidOperationException($"The stream '{stream}' has no group '{group}'.");
        }

        // Check all partitions first, so that one that was trimmed does not leave the others restarted.
        var current = await RunAsync(epoch: 0).ConfigureAwait(false);
        await RunAsync(current + 1).ConfigureAwait(false);
        return current + 1;

        async Task<long> RunAsync(long epoch)
        {
            var epochs = await RunDurablyAsync(s_restart, stream, group, [from.AfterId, epoch], cancellationToken)
                .ConfigureAwait(false);
            if (epochs.Min() < 0)
            {
                throw new InvalidOperationException(
                    $"The group '{group}' cannot restart after entry {from}, because later events of '{stream}' "
                    + "may have been deleted. Start at a later position.");
            }

            return epochs.Max();
        }
    }

    public async Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default)
    {
        var counts = await InEachScheduleAsync(
            stream,
            (database, key) => database.SortedSetLengthAsync(key, flags: Flags),
            cancellationToken).ConfigureAwait(false);
        return counts.Sum();
    }

    public async Task<IReadOnlyList<ScheduledEvent>> ListScheduledAsync(
        string stream,
        int count = 100,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, 10_000);
        var timers = await InEachScheduleAsync(
            stream,
            (database, key) => database.SortedSetRangeByRankWithScoresAsync(key, 0, count - 1, flags: Flags),
            cancellationToken).ConfigureAwait(false);

        List<ScheduledEvent> scheduled = [];
        foreach (var timer in timers.SelectMany(ofPart => ofPart).OrderBy(timer => timer.Score).Take(count))
        {
            var name = timer.Element.ToString().Split(':', 2);
            var dueAt = DateTimeOffset.FromUnixTimeMilliseconds((long)timer.Score);
            scheduled.Add(new ScheduledEvent(name[0], name[^1], dueAt));
        }

        return scheduled;
    }

    /// <summary>Cancels a scheduled event, or makes it due now. Returns false if it is no longer scheduled.</summary>
    public async Task<bool> ChangeTimerAsync(
        string stream,
        string timer,
        string eventId,
        bool cancel,
        CancellationToken cancellationToken)
    {
        var results = await InEachPartAsync(stream, ChangeTimerInAsync, cancellationToken).ConfigureAwait(false);
        return results.Contains(1);

        Task<long> ChangeTimerInAsync(StreamPart part)
        {
            return WriteAsync(
                s_changeTimer,
                StreamKeys.ScheduleOf(part.Key),
                [timer, eventId, cancel, ChannelOf(part)],
                cancellationToken);
        }
    }

    public async Task<ErasedEvents> EraseAsync<TEvent>(
        Func<TEvent, bool> predicate,
        CancellationToken cancellationToken = default)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(predicate);
        var eraser = new EventEraser(deployment, events, writer, defaults);
        return await eraser.EraseAsync(predicate, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the state of a group without the number of its consumers, or null if the group does not exist.</summary>
    public static async Task<ConsumerGroupStatus?> DescribeAsync(
        RedisDeployment deployment,
        StreamPart part,
        string group,
        CancellationToken cancellationToken)
    {
        var keys = KeysOf(part, group);
        var reply = await deployment.EvaluateAsync(s_describe, keys, [group], cancellationToken).ConfigureAwait(false);
        if ((long[])reply! is not [var lag, var pending, var oldest, var dead, var silence, var isPaused])
        {
            return null;
        }

        return new(part.Stream, group, lag < 0 ? null : lag, pending, Age(oldest), Consumers: 0, dead, Age(silence))
        {
            IsPaused = isPaused == 1,
        };

        static TimeSpan? Age(long milliseconds) => milliseconds < 0 ? null : TimeSpan.FromMilliseconds(milliseconds);
    }

    public static async Task<string[]> NamesAsync(
        RedisDeployment deployment,
        StreamPart part,
        CancellationToken cancellationToken)
    {
        var groups = await InfoAsync(deployment, part, cancellationToken).ConfigureAwait(false);
        return Array.ConvertAll(groups, group => group.Name);
    }

    public static async Task<StreamGroupInfo[]> InfoAsync(
        RedisDeployment deployment,
        StreamPart part,
        CancellationToken cancellationToken)
    {
        try
        {
            return await deployment.RunAsync(
                part.Key,
                database => database.StreamGroupInfoAsync(part.Key, Flags),
                repeatable: true,
                cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("ERR no such key"))
        {
            return [];
        }
    }

    /// <returns>true if the group was created; false if it already exists.</returns>
    public static async Task<bool> CreateAsync(
        RedisDeployment deployment,
        StreamPart part,
        string group,
        StartPosition from,
        CancellationToken cancellationToken)
    {
        RedisValue[] arguments = [group, "create", from.AfterId];
        return (bool)await deployment.EvaluateAsync(s_change.EvenIfFull, KeysOf(part, group), arguments, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Keeps a group from starting events for a time, unless it must already wait longer.</summary>
    public static Task HoldAsync(
        RedisDeployment deployment,
        StreamPart part,
        string group,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        var channel = deployment.ChannelPrefix + StreamKeys.ChannelOf(part.Key);
        RedisValue[] arguments = [group, "hold", duration.TotalMilliseconds, channel];
        return deployment.EvaluateAsync(s_change.EvenIfFull, KeysOf(part, group), arguments, cancellationToken);
    }

    public static async Task<long> EpochAsync(
        RedisDeployment deployment,
        StreamPart part,
        string group,
        CancellationToken cancellationToken)
    {
        var key = StreamKeys.StateOf(part.Key, group);
        return (long)await deployment.RunAsync(
            key,
            database => database.HashGetAsync(key, "epoch", Flags),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
    }

    private static RedisScript Load(string name) => RedisScript.Load<RedisConsumerGroups>(name, repeatable: true);

    private static RedisKey[] KeysOf(StreamPart part, string group) => StreamKeys.QueueOf(part.Key, group);

    private static ConsumerGroupStatus? Sum(List<ConsumerGroupStatus> parts, int consumers)
    {
        if (parts.Count == 0)
        {
            return null;
        }

        return parts[0] with
        {
            // If the lag of one partition is unknown, the total is unknown too. Sum would ignore this partition.
            Lag = parts.Exists(part => part.Lag is null) ? null : parts.Sum(part => part.Lag),
            Pending = parts.Sum(part => part.Pending),
            OldestPendingAge = parts.Max(part => part.OldestPendingAge),
            Consumers = consumers,
            DeadLetters = parts.Sum(part => part.DeadLetters),
            SilentFor = parts.Max(part => part.SilentFor),
            IsPaused = parts.Exists(part => part.IsPaused),
        };
    }

    private string ChannelOf(StreamPart part) => deployment.ChannelPrefix + StreamKeys.ChannelOf(part.Key);

    private async Task<bool> ExistsAsync(string stream, string group, CancellationToken cancellationToken)
    {
        return await DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false) is not null;
    }

    private async Task<bool> ChangeAsync(
        string stream,
        string group,
        string operation,
        CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        var existed = await RunDurablyAsync(s_change.EvenIfFull, stream, group, [operation, ""], cancellationToken)
            .ConfigureAwait(false);
        return existed.Contains(1);
    }

    /// <summary>Runs <c>change-group.lua</c> or <c>restart-group.lua</c> in each partition.</summary>
    private Task<long[]> RunDurablyAsync(
        RedisScript script,
        string stream,
        string group,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        return InEachPartAsync(stream, RunAsync, cancellationToken);

        Task<long> RunAsync(StreamPart part)
        {
            return WriteAsync(script, KeysOf(part, group), [group, .. arguments, ChannelOf(part)], cancellationToken);
        }
    }

    /// <summary>Runs a script, and waits for the replicas, so that a failover does not undo it.</summary>
    private async Task<long> WriteAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        var durability = await defaults.ForAsync(keys[0]!, cancellationToken).ConfigureAwait(false);
        return (long)await writer.EvaluateAsync(script, keys, arguments, durability, cancellationToken)
            .ConfigureAwait(false);
    }

    private Task<T[]> InEachScheduleAsync<T>(
        string stream,
        Func<IDatabase, RedisKey, Task<T>> readAsync,
        CancellationToken cancellationToken)
    {
        return InEachPartAsync(stream, ReadAsync, cancellationToken);

        Task<T> ReadAsync(StreamPart part)
        {
            var key = StreamKeys.ScheduleOf(part.Key)[0];
            return deployment.RunAsync(key, database => readAsync(database, key), repeatable: true, cancellationToken);
        }
    }

    private async Task<T[]> InEachPartAsync<T>(
        string stream,
        Func<StreamPart, Task<T>> callAsync,
        CancellationToken cancellationToken)
    {
        var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(parts.Select(callAsync)).ConfigureAwait(false);
    }
}
