using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Reads entries in the order of their stream. Failed entries stay with this instance until their retry.</summary>
internal sealed class GroupReader(
    GroupContext group,
    InFlightEntries inFlight,
    Dispatcher dispatcher,
    PendingEntries pending,
    WakeUps wakeUps)
    : EntrySource(group)
{
    private static readonly RedisScript s_readPartition = RedisScript.Load<GroupReader>("read-partition");

    private readonly RetrySchedule _retries = new(group, inFlight, dispatcher);

    // The id of the last new entry that has arrived.
    private string _lastId = "0-0";

    public override Task RedeliverAsync(CancellationToken stopping)
    {
        var retrying = _retries.RunAsync(stopping);
        if (Group.Fence is not null)
        {
            // The reader of a partition reclaims entries itself. A second loop could dispatch them out of order.
            return retrying;
        }

        return Task.WhenAll(retrying, Group.RepeatAsync("take over entries", pending.ReclaimAsync, stopping));
    }

    public override void Retry(InFlightEntry entry, DeliveryDecision decision)
    {
        _retries.Add(entry, decision.DelayWithJitter());
        Group.Signal(ConsumerSignal.RetryScheduled);
    }

    public override void RetryNow(string entryId) => _retries.RetryNow(entryId);

    public override Task ReleaseAsync(CancellationToken cancellationToken)
        => pending.ReleaseUnstartedAsync(_lastId, cancellationToken);

    protected override Task ReadAsync(CancellationToken stopping)
    {
        return Group.Fence is null ? ReadStreamAsync(stopping) : ReadPartitionAsync(stopping);
    }

    /// <summary>Reads a stream without partitions. The reads block, so they need a connection of their own.</summary>
    private async Task ReadStreamAsync(CancellationToken stopping)
    {
        var primary = Group.Primary;
        var name = $"{Group.Stream}-{Group.Options.Group}";
        var connection = await primary.OpenDedicatedAsync(
            name, Group.Options.BlockTimeout, primary.RetryTimeout, stopping).ConfigureAwait(false);

        // Closing the connection also ends a blocked read. Many services do not allow CLIENT UNBLOCK.
        await using var connectionScope = connection.ConfigureAwait(false);

        // This connection is opened after the reader's connection. If the server was replaced in the meantime, the
        // reader's connection is broken, and the reader starts again.
        var commands = await Group.Connections.GetAsync(Group.Primary, mustBeNew: true, stopping).ConfigureAwait(false);
        if (!commands.Node.Equals(connection.Node))
        {
            throw new RedisConnectionException(
                ConnectionFailureType.SocketClosed, CommandFlags.None, "The primary has changed.");
        }

        await pending.ResumeAsync(stopping).ConfigureAwait(false);

        // The first read does not block, so that the health check learns at once that the group can read.
        var hasBacklog = true;
        while (!stopping.IsCancellationRequested)
        {
            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            var count = inFlight.CountToRead(Group.Options.BatchSize);
            var entries = hasBacklog
                ? await ReadWaitingAsync(connection, count).ConfigureAwait(false)
                : await ReadBlockingAsync(connection, count, stopping).ConfigureAwait(false);
            hasBacklog = await DispatchAsync(entries, count, commands, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>Reads without blocking, because this reply is cheaper to parse.</summary>
    private async Task<StreamEntryReply[]> ReadWaitingAsync(DedicatedConnection connection, int count)
    {
        var reading = connection.Database.StreamReadGroupAsync(Group.Stream, Group.Name, Group.Consumer, ">", count);
        var entries = await reading.WaitAsync(ReplyTimeout, Group.Clock, CancellationToken.None).ConfigureAwait(false);
        return StreamEntryReply.From(entries);
    }

    private async Task<StreamEntryReply[]> ReadBlockingAsync(
        DedicatedConnection connection,
        int count,
        CancellationToken stopping)
    {
        var reading = connection.Database.ExecuteAsync(
            "XREADGROUP", "GROUP", Group.Name, Group.Consumer, "COUNT", count,
            "BLOCK", (long)Group.Options.BlockTimeout.TotalMilliseconds, "STREAMS", (RedisKey)Group.Stream, ">");
        var reply = await reading.WaitAsync(stopping).ConfigureAwait(false);

        // The reply is [[stream, entries]], or nil after the block timeout.
        return reply.IsNull ? [] : StreamEntryReply.ParseAll(reply[0][1]);
    }

    /// <summary>Reads a partition with a script, which Redis rejects if another instance has taken over.</summary>
    /// <remarks>
    /// One blocking read cannot span slots, so each partition would need a connection. Instead, publishers wake the
    /// reader with a message. The method returns if the connection was replaced, or if Redis has assigned entries that
    /// this reader never received. The next call then claims the pending entries.
    /// </remarks>
    private async Task ReadPartitionAsync(CancellationToken stopping)
    {
        var commands = await Group.CommandsAsync(stopping).ConfigureAwait(false);
        _lastId = await pending.ResumeAsync(stopping).ConfigureAwait(false);
        var reclaimedAt = Group.Clock.GetTimestamp();
        while (true)
        {
            if (Group.Clock.GetElapsedTime(reclaimedAt) >= Group.Options.MinIdle / 3)
            {
                await pending.ReclaimAsync(stopping).ConfigureAwait(false);
                reclaimedAt = Group.Clock.GetTimestamp();
            }

            await inFlight.WaitForRoomAsync(stopping).ConfigureAwait(false);
            if (commands != await Group.CommandsAsync(stopping).ConfigureAwait(false))
            {
                return;
            }

            var count = inFlight.CountToRead(Group.Options.BatchSize);
            var appended = wakeUps.Next(WakeUps.Entries);
            RedisValue[] arguments = [Group.Name, Group.Consumer, count, _lastId];
            var reply = await AssignAsync(commands, s_readPartition, [Group.Stream], arguments).ConfigureAwait(false);
            if (reply.IsNull)
            {
                // Without this wait, repeated rejections would cause a busy loop.
                await Group.SleepAsync(appended, PollInterval, stopping).ConfigureAwait(false);
                return;
            }

            var entries = StreamEntryReply.ParseAll(reply);
            var hasBacklog = await DispatchAsync(entries, count, commands, stopping).ConfigureAwait(false);
            if (!hasBacklog)
            {
                await Group.SleepAsync(appended, PollInterval, stopping).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Dispatches the entries that one read command has returned. After a partial batch, waits for the batch delay.
    /// </summary>
    /// <returns>true if the batch was full; otherwise, false.</returns>
    private async ValueTask<bool> DispatchAsync(
        StreamEntryReply[] entries,
        int requested,
        DedicatedConnection commands,
        CancellationToken stopping)
    {
        ReportSuccess();
        if (entries.Length == 0)
        {
            return false;
        }

        _lastId = entries[^1].Id;
        var added = inFlight.Add(entries, commands);
        await dispatcher.AddAsync(added, stopping).ConfigureAwait(false);
        if (entries.Length >= requested)
        {
            return true;
        }

        await Task.Delay(Group.Options.BatchDelay, Group.Clock, stopping).ConfigureAwait(false);
        return false;
    }
}
