using System.Diagnostics;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>The queue in Redis. Its rules are in <c>exchange.lua</c>.</summary>
/// <remarks>
/// Each exchange is a durable write. Replicas receive writes in order, so a handler starts only when they have its event,
/// its run, and the commits of the earlier events in its lane.
/// </remarks>
internal sealed class RedisQueue(
    GroupContext group,
    RedisDeployment deployment,
    DurableWriter writer,
    DefaultDurability defaults,
    IRateLimiters limiters) : IEventQueue
{
    private static readonly TimeSpan s_startupWait = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_checkInterval = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan s_subscribePause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(500);

    private static readonly RedisScript s_archive = RedisScript.Load<RedisQueue>("archive-elsewhere", repeatable: true);

    private readonly Partition[] _partitions =
    [
        .. group.Stream.Parts.Select(part => new Partition(part, new ExchangeScript(group, part, deployment.ChannelPrefix))),
    ];

    private StartPosition _startAt = group.Options.StartAt;
    private bool _hasWarnedOfTrimming;

    public async Task CreateAsync(CancellationToken cancellationToken)
    {
        var startsAtEnd = _startAt == StartPosition.End;
        if (startsAtEnd)
        {
            // If the group is created later, it must not skip the events that were published in the meantime.
            _startAt = StartPosition.At(group.Clock.GetUtcNow());
        }

        if (deployment.IsStandby || deployment.IsDisconnected)
        {
            return;
        }

        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(s_startupWait);
        try
        {
            // Only publishers store the partition layout, so a misconfigured consumer cannot block them.
            await group.Stream.Layout.EnsureAsync(deployment, store: false, timeout.Token).ConfigureAwait(false);
            if (startsAtEnd)
            {
                var creating = group.Stream.Parts.Select(part => CreateGroupAsync(part, StartPosition.End, timeout.Token));
                await Task.WhenAll(creating).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is not PartitionException)
        {
            // The first exchange repeats these steps, and reports their failure.
        }
    }

    public Task WatchAsync(Action<int> wake, CancellationToken stopped)
        => Task.WhenAll(_partitions.Select((partition, number) => WatchAsync(partition, () => wake(number), stopped)));

    public async Task<ExchangeReply> ExchangeAsync(ExchangeRequest request, CancellationToken cancellationToken)
    {
        var partition = _partitions[request.Partition];
        if (Stopwatch.GetElapsedTime(partition.CheckedAt) > s_checkInterval || deployment.IsStandby)
        {
            await CheckAsync(partition, cancellationToken).ConfigureAwait(false);
        }

        _ = HoldOtherPartitionsAsync(partition.Part, request, cancellationToken);
        if (partition.Limits is { } limits)
        {
            return await limits.ExchangeAsync(request, limited => SendAsync(partition, limited, cancellationToken))
                .ConfigureAwait(false);
        }

        return await SendAsync(partition, request, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits until the region is active, and throws if the group must not consume.</summary>
    private async Task CheckAsync(Partition partition, CancellationToken cancellationToken)
    {
        await deployment.WaitUntilActiveAsync(cancellationToken).ConfigureAwait(false);
        await group.Stream.Layout.EnsureAsync(deployment, store: false, cancellationToken).ConfigureAwait(false);
        if (await RestoreHold.IsActiveAsync(deployment, cancellationToken).ConfigureAwait(false))
        {
            throw new InvalidOperationException(RestoreHold.Reason);
        }

        partition.CheckedAt = Stopwatch.GetTimestamp();
    }

    private async Task<ExchangeReply> SendAsync(Partition partition, ExchangeRequest request, CancellationToken cancellationToken)
    {
        var durability = group.Options.Durability
            ?? await defaults.ForAsync(partition.Part.Key, cancellationToken).ConfigureAwait(false);
        while (true)
        {
            if (await partition.Script.RunAsync(writer, request, durability, cancellationToken).ConfigureAwait(false) is { } reply)
            {
                partition.HasExisted = true;
                ArchiveMarksInOtherPartitions(partition.Part, request, reply);
                return reply;
            }

            // A group that has disappeared starts again at the beginning, so that it misses no event.
            var startAt = partition.HasExisted ? StartPosition.Beginning : _startAt;
            await CheckAsync(partition, cancellationToken).ConfigureAwait(false);
            if (await CreateGroupAsync(partition.Part, startAt, cancellationToken).ConfigureAwait(false))
            {
                var created = new RedisGroup(deployment, partition.Part, group.Name);
                group.LogCreation(partition.Part.Key, await created.CountBacklogAsync(cancellationToken).ConfigureAwait(false));
                await WarnIfTrimmedAsync(created, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Warns once if a new group was meant to get all events, but some are gone.</summary>
    private async Task WarnIfTrimmedAsync(RedisGroup created, CancellationToken cancellationToken)
    {
        // The library's own groups delete the entries that they have handled, and do not need them again.
        if (_startAt != StartPosition.Beginning || group.Options.DeleteHandled)
        {
            return;
        }

        var isTrimmed = await created.IsTrimmedAsync(cancellationToken).ConfigureAwait(false);
        if (isTrimmed && !Interlocked.Exchange(ref _hasWarnedOfTrimming, true))
        {
            group.Logger.LogWarning(
                "Group {Group} is new, and starts at the oldest event that {Stream} still has. Earlier events have been "
                + "deleted, so its handlers will not get them. To compute data from all events of a record, use a projection.",
                group.Name,
                group.Stream.Name);
        }
    }

    /// <summary>Archives the marks of acknowledged events in other partitions, which the exchange cannot access.</summary>
    /// <remarks>The calls are not awaited, so that a slow shard cannot delay the consumer. If one fails, its marks stay longer.</remarks>
    private void ArchiveMarksInOtherPartitions(StreamPart own, ExchangeRequest request, ExchangeReply reply)
    {
        if (group.Options.CommitPartitions.Count == 0 && !group.Stream.Layout.UsesNameAsKey)
        {
            return;
        }

        var marks = request.Reports
            .Where(report => !reply.Lost.Contains(report.Run.Id))
            .SelectMany(report => report.Decisions, (_, decision) => decision.Mark)
            .OfType<Mark>()
            .Where(mark => mark.Partition != HashTag.Of(own.Key));
        var period = (long)Math.Ceiling(group.Options.DeduplicationPeriod.TotalMilliseconds);
        foreach (var places in marks.GroupBy(mark => mark.Partition, mark => mark.Place))
        {
            RedisKey[] keys = [.. places.First().Archives, .. places.Select(place => place.Key)];
            _ = deployment.EvaluateAsync(s_archive, keys, [period], CancellationToken.None).Observed();
        }
    }

    private Task<bool> CreateGroupAsync(StreamPart part, StartPosition from, CancellationToken cancellationToken)
        => new RedisGroup(deployment, part, group.Name).CreateAsync(from, cancellationToken);

    /// <summary>Passes on a handler's request that the whole group waits. The exchange holds its own partition.</summary>
    private async Task HoldOtherPartitionsAsync(StreamPart own, ExchangeRequest request, CancellationToken cancellationToken)
    {
        if (_partitions.Length == 1)
        {
            return;
        }

        var hold = request.Reports
            .SelectMany(report => report.Decisions)
            .Where(decision => decision.Scope == RetryScope.Group)
            .Max(decision => (TimeSpan?)decision.Delay);
        if (hold is null)
        {
            return;
        }

        try
        {
            var holding = group.Stream.Parts.Except([own])
                .Select(part => new RedisGroup(deployment, part, group.Name).HoldAsync(hold.Value, cancellationToken));
            await Task.WhenAll(holding).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            group.Failures.Report(own, "hold back its other partitions", e);
        }
    }

    private async Task WatchAsync(Partition partition, Action wake, CancellationToken stopped)
    {
        const string Subscribing = "subscribe";
        var part = partition.Part;
        var hasLimits = group.Options.MaxGroupRate is not null || group.Options.MaxGroupConcurrency is not null;
        using var limits = hasLimits ? new GroupLimits(limiters, group, part, wake, stopped) : null;
        partition.Limits = limits;

        StreamMetrics.Begin(StreamTelemetry.Tags(part, group.Name));

        // If a message is lost, the next heartbeat finds the work.
        var wakeUps = new StreamWakeUps(deployment, part, group.Name, group.Logger);
        var listening = Loop.KeepRunningAsync(
            s_subscribePause,
            group.Clock,
            () => wakeUps.ListenAsync(wake, () => group.Failures.Clear(part, Subscribing), stopped),
            e => group.Failures.Report(part, Subscribing, e),
            stopped);
        await Task.WhenAll(listening, PollAsync(part, wake, stopped)).ConfigureAwait(false);
    }

    /// <summary>Looks for plain entries, which no message announces.</summary>
    private Task PollAsync(StreamPart part, Action wake, CancellationToken stopped)
    {
        if (group.Stream.PlainEventName is null)
        {
            return Task.CompletedTask;
        }

        // The heartbeats use the same commands, and report their failures.
        return Loop.EveryAsync(
            s_pollInterval,
            TimeProvider.System,
            WakeIfUnreadAsync,
            e => group.Logger.LogDebug(e, "Could not check {Stream} for plain entries.", part.Key),
            stopped);

        async Task WakeIfUnreadAsync()
        {
            await deployment.WaitUntilActiveAsync(stopped).ConfigureAwait(false);
            if (await new RedisGroup(deployment, part, group.Name).HasUnreadAsync(stopped).ConfigureAwait(false))
            {
                wake();
            }
        }
    }

    private sealed record Partition(StreamPart Part, ExchangeScript Script)
    {
        public GroupLimits? Limits { get; set; }

        public long CheckedAt { get; set; }

        public bool HasExisted { get; set; }
    }
}
