using AspireRedis.Coordination.Failover;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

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
            await RedisConsumerGroups.CreateAsync(group.Deployment, group.Part, group.Options.Group, _startAt, cancellationToken)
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
