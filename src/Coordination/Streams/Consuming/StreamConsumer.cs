using AspireRedis.Coordination.Failover;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Consumes one stream for a group. Entries pass from the <see cref="GroupReader"/> through the <see cref="Dispatcher"/>, the
/// <see cref="EventProcessor"/> and the handler to the <see cref="Acknowledger"/>.
/// </summary>
internal sealed class StreamConsumer(GroupContext group, EventProcessor processor)
{
    // The maximum time to send the last acknowledgements and to release unstarted entries at shutdown.
    private static readonly TimeSpan s_closing = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Consumes entries until <paramref name="stopping"/> is cancelled. Handlers that are still running can then finish within the drain
    /// timeout. If the partition is lost, they are cancelled immediately.
    /// </summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        StreamMetrics.Begin(group.Tags);
        // The reader can also end by itself, if the partition is lost. The other tasks must then end too.
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        stopping = ending.Token;
        var inFlight = new InFlightEntries(group.Clock);
        var acknowledger = new Acknowledger(group, inFlight);
        var retries = new RetrySchedule(group, inFlight, stopping);
        var dispatcher = new Dispatcher(group, inFlight, processor, acknowledger, retries);
        var pending = new PendingEntries(group, inFlight, dispatcher);
        var reader = new GroupReader(group, inFlight, dispatcher, pending);
        // Without partitions, several instances read the stream, so their consumer names must be unique.
        var presence = group.Fence is null ? new ConsumerPresence(group) : null;

        using var closing = new CancellationTokenSource();
        using var leaving = new CancellationTokenSource();
        // Not disposed, because a handler that ignores the cancellation may still use the token.
        var drained = new CancellationTokenSource();
        using var losing = group.Fence?.Lost.Register(drained.Cancel);
        var handling = dispatcher.RunAsync(stopping, drained.Token);
        var acknowledging = acknowledger.RunAsync(closing.Token);
        var retrying = retries.RunAsync(dispatcher);
        // Reclaiming and refreshing need separate loops: reclaiming waits for free handlers, but refreshing must not wait. Refreshing
        // continues after the reader has ended, so that no other instance claims the entries of handlers that are still running.
        var refreshing = RepeatAsync(() => pending.RefreshAsync(closing.Token), closing.Token);
        var sampling = RepeatAsync(() => StreamMetrics.SampleAsync(group.Deployment, group.Part, group.Options.Group, stopping), stopping,
            alsoInStandby: true);
        var registering = presence is null ? Task.CompletedTask
            : RepeatAsync(() => presence.RegisterAsync(leaving.Token), leaving.Token);
        var reclaiming = RepeatAsync(() => pending.ReclaimAsync(stopping), stopping);
        var appendingDue = new DueEvents(group).RunAsync(stopping);
        try
        {
            await reader.RunAsync(stopping).ConfigureAwait(false);
        }
        finally
        {
            await ending.CancelAsync().ConfigureAwait(false);
            dispatcher.Complete();
            drained.CancelAfter(group.Options.DrainTimeout);
            await AwaitHandlersAsync(handling).ConfigureAwait(false);
            acknowledger.Complete();
            closing.CancelAfter(s_closing);
            await acknowledging.ConfigureAwait(false);
            // Stop registering before removing the registration. A late registration would remain, and a new instance with this name would
            // then report a conflict.
            await leaving.CancelAsync().ConfigureAwait(false);
            await registering.ConfigureAwait(false);
            await ReleaseAsync(pending, presence, closing.Token).ConfigureAwait(false);
            await closing.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(refreshing, sampling, reclaiming, retrying, appendingDue).ConfigureAwait(false);
            await group.CloseAsync().ConfigureAwait(false);
            StreamMetrics.Forget(group.Part, group.Options.Group);
        }
    }

    private async Task AwaitHandlersAsync(Task handling)
    {
        try
        {
            await handling.WaitAsync(group.Options.DrainTimeout + s_closing, group.Clock).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            group.Logger.LogError(
                "Handlers of group {Group} of {Stream} did not stop after they were cancelled, and were abandoned. "
                + "Their events will be redelivered.",
                group.Options.Group, group.Stream);
        }
    }

    private async Task ReleaseAsync(PendingEntries pending, ConsumerPresence? presence, CancellationToken cancellationToken)
    {
        try
        {
            await pending.ReleaseUnstartedAsync(cancellationToken).ConfigureAwait(false);
            if (presence is not null)
            {
                await presence.RemoveAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        catch (Exception e)
        {
            group.Logger.LogDebug(e,
                "Could not release the unstarted entries of {Stream}. Other instances claim them after the minimum idle time.",
                group.Stream);
        }
    }

    /// <summary>
    /// Runs <paramref name="work"/> every third of MinIdle. One renewal can therefore fail without other instances claiming entries that
    /// are still being handled.
    /// </summary>
    /// <param name="work">The work to repeat.</param>
    /// <param name="until">A token that ends the repetition.</param>
    /// <param name="alsoInStandby">true to run the work in a standby region too; false if the work writes to Redis.</param>
    private Task RepeatAsync(Func<Task> work, CancellationToken until, bool alsoInStandby = false)
    {
        var logThrottle = new FailureLogThrottle();
        return Periodic.RunAsync(group.Options.MinIdle / 3, group.Clock, async () =>
        {
            if (!alsoInStandby)
            {
                await group.Primary.WaitUntilActiveAsync(until).ConfigureAwait(false);
            }
            await work().ConfigureAwait(false);
            logThrottle.Reset();
        }, e => group.Logger.Log(logThrottle.GetLogLevel(e), e, "Maintenance of group {Group} of {Stream} failed and will be retried.",
            group.Options.Group, group.Stream), until);
    }
}

/// <summary>Reads new entries on its own connection, and reconnects after a failure.</summary>
internal sealed class GroupReader(
    GroupContext group, InFlightEntries inFlight, Dispatcher dispatcher, PendingEntries pending)
{
    // The reply timeout for reads that do not block, and for requests to end a blocked read.
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(3);

    private static readonly RedisScript s_readPartition = RedisScript.Load<GroupReader>("read-partition");

    private StartPosition _startAt = group.Options.StartAt;

    public async Task RunAsync(CancellationToken stopping)
    {
        var pause = TimeSpan.Zero;
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                // A standby region does not consume events.
                await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                await EnsureGroupAsync(stopping).ConfigureAwait(false);
                var connection = await group.Primary.OpenDedicatedAsync(
                    $"{group.Stream}-{group.Options.Group}", group.Options.BlockTimeout, RedisPrimary.RetryTimeout, stopping)
                        .ConfigureAwait(false);
                await using var connectionScope = connection.ConfigureAwait(false);
                // This connection is opened after the reader's connection. If the server was replaced in the meantime, the reader's
                // connection is broken, and this loop starts again.
                var commands = await group.ReplaceCommandsAsync(group.CurrentCommands, stopping).ConfigureAwait(false);
                if (!commands.Node.Equals(connection.Node))
                {
                    throw new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "The primary has changed.");
                }
                // If this wait is cancelled, the connection is closed, so the pending reply does not matter.
                var clientId = (long)await connection.Database.ExecuteAsync("CLIENT", "ID").WaitAsync(stopping).ConfigureAwait(false);
                // First handle unfinished entries that are already assigned to this consumer. The previous connection was lost before they
                // arrived, or an earlier process with the same name did not finish them.
                await pending.ResumeAsync(stopping).ConfigureAwait(false);
                pause = TimeSpan.Zero;
                await (group.Fence is null
                    ? ReadAsync(connection, commands, clientId, stopping)
                    : ReadPartitionAsync(connection, commands, clientId, stopping)).ConfigureAwait(false);
            }
            catch (Exception e) when (e is LeaseLostException
                || (e is OperationCanceledException && stopping.IsCancellationRequested))
            {
                return;
            }
            catch (Exception e)
            {
                group.Primary.ReportFailure(e);
                pause = TimeSpan.FromMilliseconds(Math.Clamp(2 * pause.TotalMilliseconds, 100, 1000));
                await Task.Delay(pause, group.Clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                // Log after the pause, because the client may not have detected a planned switchover before. If it still has not, the error
                // UNBLOCKED shows that the old primary is running and became a replica.
                group.Logger.Log(RegionNotActiveException.IsCauseOf(e) || group.Primary.Guard is { IsStandby: true } ? LogLevel.Debug
                    : group.Primary.Route?.IsSwitchingOver == true || RedisFailure.IsUnblocked(e) ? LogLevel.Information : LogLevel.Warning,
                    "Consumer group {Group} of {Stream} lost its connection and is reconnecting: {Reason}",
                    group.Options.Group, group.Stream, e.Message);
            }
        }
    }

    /// <summary>
    /// Creates the group if it does not exist. Redis can reject <c>XGROUP CREATE</c> even if the group exists, because memory is full or
    /// the user has no permission. This method therefore checks first whether the group exists.
    /// </summary>
    private async Task EnsureGroupAsync(CancellationToken cancellationToken)
    {
        try
        {
            await group.Deployment.RunAsync(
                group.Stream, database => database.StreamPendingAsync(group.Stream, group.Options.Group, CommandFlags.DemandMaster),
                repeatable: true, cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("NOGROUP"))
        {
            await new StreamGroups(group.Deployment).CreateAsync(group.Stream, group.Options.Group, _startAt, cancellationToken)
                .ConfigureAwait(false);
        }
        // If the group is missing later, it was deleted, perhaps together with its stream. The new group then starts at the beginning, so
        // that it does not miss any events.
        _startAt = StartPosition.Beginning;
    }

    private async Task ReadAsync(DedicatedConnection connection, DedicatedConnection commands, long clientId, CancellationToken stopping)
    {
        var hasBacklog = false;
        while (!stopping.IsCancellationRequested)
        {
            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            var count = inFlight.CountToRead(group.Options.BatchSize);
            StreamEntryReply[] entries;
            if (hasBacklog)
            {
                // After a full batch, more entries are probably waiting. StreamReadGroupAsync does not block, and its reply is cheaper to
                // parse.
                var reading = connection.Database.StreamReadGroupAsync(
                    group.Stream, group.Options.Group, group.Consumer, ">", count);
                entries = StreamEntryReply.From(await reading.WaitAsync(s_replyTimeout, group.Clock, CancellationToken.None)
                    .ConfigureAwait(false));
            }
            else
            {
                var reply = await BlockAsync(connection, clientId, "XREADGROUP", ["GROUP", group.Options.Group, group.Consumer,
                    "COUNT", count, "BLOCK", BlockMs, "STREAMS", (RedisKey)group.Stream, ">"], stopping)
                        .ConfigureAwait(false);
                // The reply is [[stream, entries]], or nil after the block timeout.
                entries = reply.IsNull ? [] : StreamEntryReply.ParseAll(reply[0][1]);
            }
            await dispatcher.AddAsync(inFlight.Add(entries, commands), stopping).ConfigureAwait(false);
            hasBacklog = entries.Length >= count;
            await DelayNextReadAsync(entries.Length, count, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>Reads a partition with a script, which Redis rejects if another instance has taken over the partition.</summary>
    /// <remarks>
    /// To wait for new entries, this method uses XREAD, which does not assign them to a consumer. With a blocked XREADGROUP, Redis could
    /// still assign entries to an instance that has lost the partition. The new owner would not know about them.
    /// </remarks>
    private async Task ReadPartitionAsync(
        DedicatedConnection connection, DedicatedConnection commands, long clientId, CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            var count = inFlight.CountToRead(group.Options.BatchSize);
            var reply = await group.EvaluateAsync(connection, s_readPartition, [group.Options.Group, group.Consumer, count])
                .WaitAsync(s_replyTimeout, group.Clock, CancellationToken.None).ConfigureAwait(false);
            var entries = StreamEntryReply.ParseAll(reply[0]);
            await dispatcher.AddAsync(inFlight.Add(entries, commands), stopping).ConfigureAwait(false);
            if (!await DelayNextReadAsync(entries.Length, count, stopping).ConfigureAwait(false) && entries.Length < count)
            {
                await BlockAsync(connection, clientId,
                    "XREAD", ["COUNT", 1, "BLOCK", BlockMs, "STREAMS", (RedisKey)group.Stream, (RedisValue)reply[1]], stopping)
                        .ConfigureAwait(false);
            }
        }
    }

    /// <summary>Waits for <see cref="ConsumerGroupOptions.BatchDelay"/> after a partial batch. Returns true if it waited.</summary>
    private async ValueTask<bool> DelayNextReadAsync(int received, int requested, CancellationToken stopping)
    {
        if (received == 0 || received >= requested || group.Options.BatchDelay == TimeSpan.Zero)
        {
            return false;
        }
        await Task.Delay(group.Options.BatchDelay, group.Clock, stopping).ConfigureAwait(false);
        return true;
    }

    private long BlockMs => (long)group.Options.BlockTimeout.TotalMilliseconds;

    /// <summary>Sends a blocking command, and ends it early when the consumer stops.</summary>
    private async Task<RedisResult> BlockAsync(
        DedicatedConnection connection, long clientId, string command, object[] arguments, CancellationToken stopping)
    {
        var reading = connection.Database.ExecuteAsync(command, arguments);
        try
        {
            await reading.WaitAsync(stopping).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            await UnblockAsync(reading, connection, clientId).ConfigureAwait(false);
        }
        return await reading.ConfigureAwait(false);
    }

    /// <summary>
    /// Asks Redis to end a blocked read. If the client simply stopped waiting, Redis could still assign new entries to this consumer, which
    /// would never handle them.
    /// </summary>
    private async Task UnblockAsync(Task<RedisResult> reading, DedicatedConnection connection, long clientId)
    {
        var asked = group.Clock.GetTimestamp();
        // The request has no effect if the read has not reached the server yet, so it is repeated.
        while (!reading.IsCompleted)
        {
            if (group.Clock.GetElapsedTime(asked) > s_replyTimeout)
            {
                _ = reading.ContinueWith(static t => t.Exception, CancellationToken.None, TaskContinuationOptions.OnlyOnFaulted,
                    TaskScheduler.Default);
                throw new RedisTimeoutException(CommandFlags.None, "The server did not end the blocked read.", CommandStatus.Sent);
            }
            try
            {
                // This connection may already lead to another server, where a different client has this id.
                if (connection.IsConnected && group.CurrentCommands is { IsConnected: true } commands
                    && commands.Node.Equals(connection.Node))
                {
                    await commands.Database.ExecuteAsync("CLIENT", "UNBLOCK", clientId).WaitAsync(s_replyTimeout, group.Clock)
                        .ConfigureAwait(false);
                }
            }
            catch (Exception e)
            {
                group.Logger.LogDebug(e, "The blocked read of group {Group} of {Stream} could not be ended early.", group.Options.Group,
                    group.Stream);
            }
            await Task.WhenAny(reading, Task.Delay(20, CancellationToken.None)).ConfigureAwait(false);
        }
    }
}

/// <summary>A stream entry in a Redis reply.</summary>
internal readonly record struct StreamEntryReply(string Id, NameValueEntry[] Fields, long DeliveryCount)
{
    /// <summary>Parses <c>[[id, [name, value, ...]], ...]</c>.</summary>
    public static StreamEntryReply[] ParseAll(RedisResult entries, long[]? deliveryCounts = null)
    {
        if (entries.IsNull)
        {
            return [];
        }
        var parsed = new StreamEntryReply[entries.Length];
        for (var i = 0; i < parsed.Length; i++)
        {
            var pairs = entries[i][1];
            var fields = new NameValueEntry[pairs.Length / 2];
            for (var f = 0; f < fields.Length; f++)
            {
                fields[f] = new NameValueEntry((RedisValue)pairs[2 * f], (RedisValue)pairs[(2 * f) + 1]);
            }
            parsed[i] = new StreamEntryReply((string)entries[i][0]!, StreamFields.Unpack(fields), deliveryCounts?[i] ?? 1);
        }
        return parsed;
    }

    public static StreamEntryReply[] From(StreamEntry[] entries)
        => Array.ConvertAll(entries, e => new StreamEntryReply((string)e.Id!, StreamFields.Unpack(e.Values), 1));
}

/// <summary>Registers this instance as running, and reports an error if another running instance has the same consumer name.</summary>
/// <remarks>
/// Instances with the same name would claim each other's entries at every reconnect, and handle events twice. An earlier process with this
/// name causes no error after it has ended, because it no longer renews its registration.
/// </remarks>
internal sealed class ConsumerPresence(GroupContext group)
{
    private static readonly RedisScript s_register = RedisScript.Load<ConsumerPresence>("register-consumer", repeatable: true);

    private readonly string _instance = Guid.NewGuid().ToString("N");
    private readonly string _key = StreamKeys.InstancesOf(group.Stream, group.Options.Group);
    private long _since;
    private bool _isShared;

    /// <summary>
    /// Registers the instance for the duration of MinIdle. This method runs every third of that time, so two calls can fail.
    /// </summary>
    public async Task RegisterAsync(CancellationToken cancellationToken)
    {
        var reply = (long[])(await group.Deployment.EvaluateAsync(
            s_register, [_key], [_instance, group.Consumer, (long)group.Options.MinIdle.TotalMilliseconds, _since], cancellationToken)
                .ConfigureAwait(false))!;
        _since = _since == 0 ? reply[0] : _since;
        if (reply[1] > 0 && !_isShared)
        {
            StreamMetrics.SharedNames.Add(1, group.Tags);
            group.Logger.LogError(
                "{Count} other instances are running as consumer {Consumer} of group {Group} of {Stream}, so events are handled more than once. "
                + "Give each instance a unique name.",
                reply[1], group.Consumer, group.Options.Group, group.Stream);
        }
        _isShared = reply[1] > 0;
    }

    public Task RemoveAsync(CancellationToken cancellationToken)
        // In a cluster, this key can be in another slot than the stream, so a script on the stream cannot delete it.
        => group.Deployment.RunAsync(
            _key, database => database.HashDeleteAsync(_key, _instance, CommandFlags.DemandMaster), repeatable: true,
            cancellationToken);
}
