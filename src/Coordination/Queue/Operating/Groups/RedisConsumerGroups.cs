using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Applies each call to all partitions of a stream.</summary>
internal sealed class RedisConsumerGroups(
    RedisDeployment deployment,
    EventTypes events,
    IRedisCommands commands,
    Func<ConsumerGroupRegistration, CancellationToken, Task<int>> countConsumersAsync) : IBackendGroups
{
    private const CommandFlags Flags = CommandFlags.DemandMaster;

    private static readonly RedisScript s_restart = Load("restart-group");
    private static readonly RedisScript s_deleteReplayedLetters = Load("delete-replayed-letters");
    private static readonly RedisScript s_listKeys = Load("list-keys").ForAnyRegion();
    private static readonly RedisScript s_measureBacklog = Load("measure-backlog").ForAnyRegion();
    private static readonly RedisScript s_changeKey = Load("change-key");
    private static readonly RedisScript s_deleteBacklog = Load("delete-backlog");
    private static readonly RedisScript s_changeTimer = RedisScript.Load<RedisConsumerGroups>("change-timer");

    public async Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken)
    {
        var names = events.Streams.Select(stream => stream.Name).Order(StringComparer.Ordinal);
        var streams = await Task.WhenAll(names.Select(DescribeGroupsAsync)).ConfigureAwait(false);
        return [.. streams.SelectMany(groups => groups).OfType<ConsumerGroupStatus>()];

        async Task<ConsumerGroupStatus?[]> DescribeGroupsAsync(string stream)
        {
            var parts = await events.PartsOfAsync(stream, deployment, cancellationToken).ConfigureAwait(false);
            var groups = await RedisGroup.ListNamesAsync(deployment, parts, cancellationToken).ConfigureAwait(false);
            return await Task.WhenAll(groups.Select(group => DescribeAsync(stream, group, cancellationToken)))
                .ConfigureAwait(false);
        }
    }

    public async Task<ConsumerGroupStatus?> DescribeAsync(string stream, string group, CancellationToken cancellationToken)
    {
        var parts = await InEachPartAsync(stream, group, part => part.DescribeAsync(cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        var consumers = await countConsumersAsync(new(stream, group), cancellationToken).ConfigureAwait(false);
        return Sum([.. parts.OfType<ConsumerGroupStatus>()], consumers);
    }

    public async Task<bool> CreateAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken)
    {
        var created = await InEachPartAsync(stream, group, part => part.CreateAsync(from, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return created.Contains(true);
    }

    public async Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken)
    {
        var exists = await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false);
        var generation = await ReadGenerationAsync(stream, group, cancellationToken).ConfigureAwait(false);

        // A later group with this name gets a new generation, so it does not skip the events that this one handled.
        var next = generation + (exists ? 1 : 0);
        await ChangeAsync(RedisGroup.ChangeScript, stream, group, ["delete", next], cancellationToken).ConfigureAwait(false);
        return exists;
    }

    public async Task<long> ReadGenerationAsync(string stream, string group, CancellationToken cancellationToken)
    {
        var generations = await InEachPartAsync(stream, group, part => part.ReadGenerationAsync(cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        return generations.Max();
    }

    public Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken)
        => ChangeIfFoundAsync(RedisGroup.ChangeScript, stream, group, ["pause", ""], cancellationToken);

    public async Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken)
    {
        var existed = await ChangeAsync(RedisGroup.ChangeScript, stream, group, ["resume", ""], cancellationToken)
            .ConfigureAwait(false);
        return existed.Contains(1);
    }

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
        var current = await RunAsync(generation: 0).ConfigureAwait(false);
        await RunAsync(current + 1).ConfigureAwait(false);
        await InEachPartAsync(stream, group, DeleteReplayedLettersAsync, cancellationToken).ConfigureAwait(false);
        return current + 1;

        async Task<bool> DeleteReplayedLettersAsync(RedisGroup part)
        {
            bool hasMore;
            do
            {
                hasMore = (bool)await commands.EvaluateAsync(s_deleteReplayedLetters, part.Keys, [group], options: null, cancellationToken)
                    .ConfigureAwait(false);
            }
            while (hasMore);

            return true;
        }

        async Task<long> RunAsync(long generation)
        {
            var generations = await ChangeAsync(s_restart, stream, group, [from.AfterId, generation], cancellationToken)
                .ConfigureAwait(false);
            if (generations.Min() < 0)
            {
                throw new InvalidOperationException(
                    $"The group '{group}' cannot restart after entry {from}, because later events of '{stream}' "
                    + "may have been deleted. Start at a later position.");
            }

            return generations.Max();
        }
    }

    public async Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default)
    {
        var counts = await InEachPartAsync(stream, CountAsync, cancellationToken).ConfigureAwait(false);
        return counts.Sum();

        Task<long> CountAsync(StreamPart part)
        {
            var key = StreamKeys.ScheduleOf(part.Key)[0];
            return deployment.RunAsync(
                key, database => database.SortedSetLengthAsync(key, flags: Flags), repeatable: true, cancellationToken);
        }
    }

    /// <summary>Cancels a scheduled event, or makes it due now. Returns false if it is no longer scheduled.</summary>
    public async Task<bool> ChangeTimerAsync(
        string stream,
        string timer,
        string eventId,
        bool cancel,
        CancellationToken cancellationToken)
    {
        var results = await InEachPartAsync(stream, ChangeInAsync, cancellationToken).ConfigureAwait(false);
        return results.Any(isChanged => (bool)isChanged);

        Task<RedisResult> ChangeInAsync(StreamPart part)
        {
            RedisValue[] arguments = [timer, eventId, cancel, part.ChannelIn(deployment)];
            return commands.EvaluateAsync(s_changeTimer, StreamKeys.ScheduleOf(part.Key), arguments, options: null, cancellationToken);
        }
    }

    public async Task<IReadOnlyList<KeyBacklog>> ListBacklogsAsync(
        string stream,
        string group,
        int count = 10,
        CancellationToken cancellationToken = default)
    {
        var tenants = await ListTenantsAsync(stream, group, count, cancellationToken).ConfigureAwait(false);
        return KeyBacklog.Select(tenants.Select(tenant => tenant.Backlog), count);
    }

    /// <summary>Returns the keys of <see cref="ListBacklogsAsync"/> and the held ones, each with its longest hold.</summary>
    public async Task<List<TenantStatus>> ListTenantsAsync(string stream, string group, int count, CancellationToken cancellationToken)
    {
        OptionRange.Check(count, 1, 1000);
        var parts = await InEachPartAsync(stream, group, ListInAsync, cancellationToken).ConfigureAwait(false);
        var byKey = parts.SelectMany(ofPart => ofPart).ToLookup(tenant => tenant.Backlog.Key);
        var backlogs = byKey
            .Select(sameKey => sameKey.First().Backlog with { Count = sameKey.Sum(tenant => tenant.Backlog.Count) })
            .ToList();
        var held = backlogs.Where(backlog => GroupFindings.IsHeld(HoldOf(backlog))).OrderByDescending(HoldOf).Take(count);
        var listed = KeyBacklog.Select(backlogs, count).Union(held);
        return [.. listed.Select(backlog => new TenantStatus(backlog, HoldOf(backlog)))];

        TimeSpan HoldOf(KeyBacklog backlog) => byKey[backlog.Key].Max(tenant => tenant.HeldFor);

        async Task<IEnumerable<TenantStatus>> ListInAsync(RedisGroup part)
        {
            var rows = (RedisResult[]?)await part.RunAsync(s_listKeys, [count], cancellationToken).ConfigureAwait(false);
            return rows!.Select(Parse).Distinct();
        }

        static TenantStatus Parse(RedisResult row)
            => new(new KeyBacklog((string)row[0]!, (long)row[1], (bool)row[2]), TimeSpan.FromMilliseconds((long)row[3]));
    }

    public Task<bool> PauseKeyAsync(string stream, string group, string key, CancellationToken cancellationToken)
    {
        FairnessKeys.Validate(key);
        return ChangeIfFoundAsync(s_changeKey, stream, group, [key, true], cancellationToken);
    }

    public Task<bool> ResumeKeyAsync(string stream, string group, string key, CancellationToken cancellationToken)
    {
        FairnessKeys.Validate(key);
        return ChangeIfFoundAsync(s_changeKey, stream, group, [key, false], cancellationToken);
    }

    /// <summary>Counts the unfinished events of a key, and returns the group's position in each partition.</summary>
    public async Task<(long Count, string[] Until)> MeasureBacklogAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken)
    {
        FairnessKeys.Validate(key);
        var parts = await InEachPartAsync(stream, group, MeasureInAsync, cancellationToken).ConfigureAwait(false);
        return (parts.Sum(part => (long)part[0]), Array.ConvertAll(parts, part => (string)part[1]!));

        Task<RedisResult> MeasureInAsync(RedisGroup part) => part.RunAsync(s_measureBacklog, [key], cancellationToken);
    }

    public Task<long> DeleteBacklogAsync(string stream, string group, string key, CancellationToken cancellationToken)
        => DeleteBacklogAsync(stream, group, key, until: null, cancellationToken);

    /// <summary>Deletes the events up to the positions from <see cref="MeasureBacklogAsync"/> or, for null, all.</summary>
    public async Task<long> DeleteBacklogAsync(
        string stream,
        string group,
        string key,
        string[]? until,
        CancellationToken cancellationToken)
    {
        FairnessKeys.Validate(key);
        StreamEntryId.CheckLimits(until, events.StreamOf(stream).Parts.Count);
        var counts = await InEachPartAsync(stream, group, DeleteInAsync, cancellationToken).ConfigureAwait(false);
        return counts.Sum();

        async Task<long> DeleteInAsync(RedisGroup part)
        {
            var cursor = RedisValue.EmptyString;
            var lastId = until is null ? "" : StreamEntryId.Normalise(until[part.Part.Number ?? 0]);
            var count = 0L;
            do
            {
                RedisValue[] arguments = [group, key, cursor, lastId];
                var reply = await commands.EvaluateAsync(s_deleteBacklog, part.Keys, arguments, options: null, cancellationToken)
                    .ConfigureAwait(false);
                cursor = (RedisValue)reply[0];
                count += (long)reply[1];
            }
            while (!cursor.IsNullOrEmpty);

            return count;
        }
    }

    public Task<ErasedEvents> EraseAsync<TEvent>(Func<TEvent, bool> predicate, CancellationToken cancellationToken)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(predicate);
        return new EventEraser(deployment, events, commands).EraseAsync(predicate, cancellationToken);
    }

    private static RedisScript Load(string name) => RedisScript.Load<RedisConsumerGroups>(name, repeatable: true);

    internal static ConsumerGroupStatus? Sum(List<ConsumerGroupStatus> parts, int consumers)
    {
        if (parts.Count == 0)
        {
            return null;
        }

        var isExternal = parts.TrueForAll(part => part.IsExternal);
        return parts[0] with
        {
            // If the lag of one partition is unknown, the total is unknown too. Sum would ignore this partition.
            Lag = parts.Exists(part => part.Lag is null) ? null : parts.Sum(part => part.Lag),
            Pending = parts.Sum(part => part.Pending),
            OldestPendingAge = parts.Max(part => part.OldestPendingAge),
            Consumers = isExternal ? parts.Max(part => part.Consumers) : consumers,
            IsExternal = isExternal,
            DeadLetters = parts.Sum(part => part.DeadLetters),
            LostEntries = parts.Sum(part => part.LostEntries),
            SilentFor = parts.Max(part => part.SilentFor),
            IsPaused = parts.Exists(part => part.IsPaused),
            HeldFor = parts.Max(part => part.HeldFor),
            LongestTenantWait = parts.Max(part => part.LongestTenantWait),
            MayHaveTenants = parts.Exists(part => part.MayHaveTenants),
        };
    }

    private async Task<bool> ExistsAsync(string stream, string group, CancellationToken cancellationToken)
        => await DescribeAsync(stream, group, cancellationToken).ConfigureAwait(false) is not null;

    private async Task<bool> ChangeIfFoundAsync(
        RedisScript script,
        string stream,
        string group,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        if (!await ExistsAsync(stream, group, cancellationToken).ConfigureAwait(false))
        {
            return false;
        }

        await ChangeAsync(script, stream, group, arguments, cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>Runs a script in each partition, and waits for the replicas, so that a failover does not undo it.</summary>
    private Task<long[]> ChangeAsync(
        RedisScript script,
        string stream,
        string group,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        return InEachPartAsync(stream, group, RunAsync, cancellationToken);

        async Task<long> RunAsync(RedisGroup target)
        {
            RedisValue[] all = [group, .. arguments, target.Part.ChannelIn(deployment)];
            return (long)await commands.EvaluateAsync(script, target.Keys, all, options: null, cancellationToken).ConfigureAwait(false);
        }
    }

    private Task<T[]> InEachPartAsync<T>(
        string stream,
        string group,
        Func<RedisGroup, Task<T>> callAsync,
        CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        return InEachPartAsync(stream, part => callAsync(new RedisGroup(deployment, part, group)), cancellationToken);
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
