using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>A consumer group in one partition of a stream. Immutable.</summary>
internal sealed record RedisGroup(RedisDeployment Deployment, StreamPart Part, string Name)
{
    public static readonly RedisScript ChangeScript = RedisScript.Load<RedisGroup>("change-group", repeatable: true).EvenIfFull;

    private static readonly RedisScript s_describe = RedisScript.Load<RedisGroup>("describe-group", repeatable: true).ForAnyRegion();
    private static readonly RedisScript s_isTrimmed = RedisScript.Load<RedisGroup>("is-trimmed", repeatable: true).ForAnyRegion();

    /// <inheritdoc cref="StreamKeys.QueueOf"/>
    public RedisKey[] Keys => StreamKeys.QueueOf(Part.Key, Name);

    /// <summary>Returns the groups of a partition; none if the stream does not exist.</summary>
    public static async Task<StreamGroupInfo[]> ListAsync(
        RedisDeployment deployment,
        StreamPart part,
        CancellationToken cancellationToken)
    {
        try
        {
            return await deployment.RunAsync(
                part.Key,
                database => database.StreamGroupInfoAsync(part.Key, CommandFlags.DemandMaster),
                repeatable: true,
                cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("ERR no such key"))
        {
            return [];
        }
    }

    /// <summary>Returns the sorted names of the groups that exist in any of the partitions.</summary>
    public static async Task<string[]> ListNamesAsync(
        RedisDeployment deployment,
        IEnumerable<StreamPart> parts,
        CancellationToken cancellationToken)
    {
        var groups = await Task.WhenAll(parts.Select(part => ListAsync(deployment, part, cancellationToken))).ConfigureAwait(false);
        var names = groups.SelectMany(ofPart => ofPart).Select(group => group.Name);
        return [.. names.Distinct().Order(StringComparer.Ordinal)];
    }

    /// <summary>Returns the state of the group without the number of its instances, or null if the group does not exist.</summary>
    public async Task<ConsumerGroupStatus?> DescribeAsync(CancellationToken cancellationToken)
    {
        var reading = await ReadAsync(cancellationToken).ConfigureAwait(false);
        return reading?.Status;
    }

    /// <summary>Does the same as <see cref="DescribeAsync"/>, and also returns the time until the stream's next timer.</summary>
    public async Task<GroupReading?> ReadAsync(CancellationToken cancellationToken)
    {
        var reply = await RunAsync(s_describe, [], cancellationToken).ConfigureAwait(false);
        if ((long[])reply! is not
            [
                var lag, var pending, var oldest, var dead, var silence, var isPaused, var untilTimer, var external, var lost,
                var tenants, var groupHold, var tenantHold,
            ])
        {
            return null;
        }

        long? knownLag = lag < 0 ? null : lag;
        var status = new ConsumerGroupStatus(Part.Stream, Name, knownLag, pending, Age(oldest), Consumers: 0, dead, Age(silence))
        {
            IsPaused = isPaused == 1,
            HeldFor = Age(groupHold),
            LongestTenantWait = Age(tenantHold),
            IsExternal = external >= 0,
            Consumers = Math.Max(0, external),
            LostEntries = lost,
            MayHaveTenants = tenants == 1,
            RestPeriod = ChangeStream.RestPeriodOf(Part.Stream, Name),
        };
        return new GroupReading(status, Age(untilTimer));

        static TimeSpan? Age(long milliseconds) => milliseconds < 0 ? null : TimeSpan.FromMilliseconds(milliseconds);
    }

    /// <summary>Returns true if the stream has an entry that the group has not read. It needs fewer commands than an exchange.</summary>
    public async Task<bool> HasUnreadAsync(CancellationToken cancellationToken)
    {
        var groups = await ListAsync(Deployment, Part, cancellationToken).ConfigureAwait(false);
        var lastRead = Array.Find(groups, group => group.Name == Name).LastDeliveredId ?? "0-0";

        // The lag in that reply can be wrong after a failover.
        var unread = await Deployment.RunAsync(
            Part.Key,
            database => database.StreamRangeAsync(Part.Key, $"({lastRead}", "+", count: 1, flags: CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return unread.Length > 0;
    }

    /// <summary>Returns the lag of the group or, if Redis does not know it, the length of the stream.</summary>
    public async Task<long> CountBacklogAsync(CancellationToken cancellationToken)
    {
        var status = await DescribeAsync(cancellationToken).ConfigureAwait(false);
        if (status?.Lag is { } lag)
        {
            return lag;
        }

        return await Deployment.RunAsync(
            Part.Key,
            database => database.StreamLengthAsync(Part.Key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns true if the group exists, and its stream has lost entries other than erased ones.</summary>
    public async Task<bool> IsTrimmedAsync(CancellationToken cancellationToken)
        => (bool)await RunAsync(s_isTrimmed, [], cancellationToken).ConfigureAwait(false);

    /// <returns>true if the group was created; false if it already exists.</returns>
    public async Task<bool> CreateAsync(StartPosition from, CancellationToken cancellationToken)
    {
        RedisValue[] arguments = ["create", from.AfterId, Part.ChannelIn(Deployment)];
        return (bool)await RunAsync(ChangeScript, arguments, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Keeps the group from starting events for a time, unless it must already wait longer.</summary>
    public Task HoldAsync(TimeSpan duration, CancellationToken cancellationToken)
        => RunAsync(ChangeScript, ["hold", duration.TotalMilliseconds, Part.ChannelIn(Deployment)], cancellationToken);

    public async Task<long> ReadGenerationAsync(CancellationToken cancellationToken)
    {
        var key = StreamKeys.StateOf(Part.Key, Name);
        return (long)await Deployment.RunAsync(
            key,
            database => database.HashGetAsync(key, "generation", CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Runs a script that includes <c>queue-keys.lua</c>, without waiting for the replicas.</summary>
    public Task<RedisResult> RunAsync(RedisScript script, RedisValue[] arguments, CancellationToken cancellationToken)
        => Deployment.EvaluateAsync(script, Keys, [Name, .. arguments], cancellationToken);
}

/// <summary>The state of a group in one partition, and the time until the next timer there is due.</summary>
internal sealed record GroupReading(ConsumerGroupStatus Status, TimeSpan? UntilNextTimer);
