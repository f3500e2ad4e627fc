using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Reads new entries, and reconnects after a failure.</summary>
internal sealed class GroupReader(
    GroupContext group, InFlightEntries inFlight, Dispatcher dispatcher, PendingEntries pending, WakeUps wakeUps)
{
    private const string Work = "read";

    // The reply timeout for reads that do not block.
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(3);

    private static readonly RedisScript s_readPartition = RedisScript.Load<GroupReader>("read-partition");

    // The longest time that the reader of a partition waits for a wake-up message before it reads again. It cannot claim idle
    // entries while it waits, so this time is at most a third of MinIdle.
    private readonly TimeSpan _pollInterval = TimeSpan.FromSeconds(Math.Min(1, group.Options.MinIdle.TotalSeconds / 3));

    private StartPosition _startAt = group.StartAt;
    private TimeSpan _pause;

    /// <summary>Gets the id of the last new entry that has arrived.</summary>
    public string LastId { get; private set; } = "0-0";

    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                // A standby region does not consume events.
                await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                await RedisConsumerGroups.CreateAsync(group.Deployment, group.Part, group.Options.Group, _startAt, stopping)
                    .ConfigureAwait(false);
                // If the group is missing later, it was deleted, perhaps together with its stream. The new group then starts at the
                // beginning, so that it does not miss any events.
                _startAt = StartPosition.Beginning;
                await (group.Fence is null ? ReadStreamAsync(stopping) : ReadPartitionAsync(stopping)).ConfigureAwait(false);
            }
            catch (Exception e) when (e is LeaseLostException || stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                group.Primary.ReportFailure(e);
                _pause = TimeSpan.FromMilliseconds(Math.Clamp(2 * _pause.TotalMilliseconds, 100, 1000));
                await Task.Delay(_pause, group.Clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                // Log after the pause, because the client may not have detected a planned switchover before. If it still has not, the error
                // UNBLOCKED or READONLY shows that the old primary is running and became a replica.
                var isPlanned = group.Primary.Route?.IsSwitchingOver == true || RedisFailure.IsUnblocked(e) || e.HasCode("READONLY");
                group.Report(Work, e, stopping.IsCancellationRequested || group.Primary.Guard is { IsStandby: true } ? LogLevel.Debug
                    : isPlanned ? LogLevel.Information : LogLevel.Warning);
            }
        }
    }

    /// <summary>Reads a stream without partitions. The reads block, so they need a connection of their own.</summary>
    private async Task ReadStreamAsync(CancellationToken stopping)
    {
        var connection = await group.Primary.OpenDedicatedAsync(
            $"{group.Stream}-{group.Options.Group}", group.Options.BlockTimeout, group.Primary.RetryTimeout, stopping).ConfigureAwait(false);
        // Closing the connection also ends a blocked read. Many services do not allow CLIENT UNBLOCK.
        await using var connectionScope = connection.ConfigureAwait(false);
        // This connection is opened after the reader's connection. If the server was replaced in the meantime, the reader's connection is
        // broken, and the reader starts again.
        var commands = await group.Connections.GetAsync(group.Primary, mustBeNew: true, stopping).ConfigureAwait(false);
        if (!commands.Node.Equals(connection.Node))
        {
            throw new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "The primary has changed.");
        }
        await pending.ResumeAsync(stopping).ConfigureAwait(false);
        // The first read does not block, so that the health check learns at once that the group can read.
        for (var hasBacklog = true; !stopping.IsCancellationRequested;)
        {
            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            var count = inFlight.CountToRead(group.Options.BatchSize);
            StreamEntryReply[] entries;
            if (hasBacklog)
            {
                // After a full batch, more entries are probably waiting. StreamReadGroupAsync does not block, and its reply is cheaper to
                // parse.
                var reading = connection.Database.StreamReadGroupAsync(
                    group.Stream, group.Name, group.Consumer, ">", count);
                entries = StreamEntryReply.From(await reading.WaitAsync(s_replyTimeout, group.Clock, CancellationToken.None)
                    .ConfigureAwait(false));
            }
            else
            {
                var reply = await connection.Database.ExecuteAsync("XREADGROUP", "GROUP", group.Name, group.Consumer,
                    "COUNT", count, "BLOCK", (long)group.Options.BlockTimeout.TotalMilliseconds, "STREAMS", (RedisKey)group.Stream, ">")
                        .WaitAsync(stopping).ConfigureAwait(false);
                // The reply is [[stream, entries]], or nil after the block timeout.
                entries = reply.IsNull ? [] : StreamEntryReply.ParseAll(reply[0][1]);
            }
            hasBacklog = await DispatchAsync(entries, count, commands, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>Reads a partition with a script, which Redis rejects if another instance has taken over the partition.</summary>
    /// <remarks>
    /// One blocking read cannot span slots, so each partition would need a connection. Instead, publishers wake the reader with a message.
    /// The method returns if the connection was replaced and may now point to another primary, or if Redis has assigned entries that this
    /// reader never received. The caller then calls it again, which claims the pending entries.
    /// </remarks>
    private async Task ReadPartitionAsync(CancellationToken stopping)
    {
        var commands = await group.CommandsAsync(stopping).ConfigureAwait(false);
        LastId = await pending.ResumeAsync(stopping).ConfigureAwait(false);
        for (var reclaimedAt = group.Clock.GetTimestamp(); ;)
        {
            if (group.Clock.GetElapsedTime(reclaimedAt) >= group.Options.MinIdle / 3)
            {
                await pending.ReclaimAsync(stopping).ConfigureAwait(false);
                reclaimedAt = group.Clock.GetTimestamp();
            }
            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            if (commands != await group.CommandsAsync(stopping).ConfigureAwait(false))
            {
                return;
            }
            var (count, appended) = (inFlight.CountToRead(group.Options.BatchSize), wakeUps.Next(WakeUps.Entries));
            RedisResult reply;
            try
            {
                reply = await group.EvaluateAsync(commands, s_readPartition, [group.Name, group.Consumer, count, LastId])
                    .WaitAsync(s_replyTimeout, group.Clock, CancellationToken.None).ConfigureAwait(false);
            }
            catch (Exception e) when (e is not LeaseLostException)
            {
                await GroupConnections.DiscardAsync(commands, e).ConfigureAwait(false);
                throw;
            }
            // Wait after a rejected read too, so that repeated rejections cannot cause a busy loop.
            if (reply.IsNull || !await DispatchAsync(StreamEntryReply.ParseAll(reply), count, commands, stopping).ConfigureAwait(false))
            {
                await appended.WaitAsync(_pollInterval, group.Clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            if (reply.IsNull)
            {
                return;
            }
        }
    }

    /// <summary>Dispatches the entries of a read. After a partial batch, waits for <see cref="ConsumerGroupOptions.BatchDelay"/>.</summary>
    /// <returns>true if the batch was full; otherwise, false.</returns>
    private async ValueTask<bool> DispatchAsync(
        StreamEntryReply[] entries, int requested, DedicatedConnection commands, CancellationToken stopping)
    {
        (_pause, LastId) = (TimeSpan.Zero, entries is [.., var last] ? last.Id : LastId);
        group.Clear(Work);
        await dispatcher.AddAsync(inFlight.Add(entries, commands), stopping).ConfigureAwait(false);
        if (entries.Length > 0 && entries.Length < requested)
        {
            await Task.Delay(group.Options.BatchDelay, group.Clock, stopping).ConfigureAwait(false);
        }
        return entries.Length >= requested;
    }
}
