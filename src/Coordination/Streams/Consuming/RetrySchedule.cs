using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Retries failed entries after a delay. During the delay, the entries stay assigned to this instance. If it crashes, another instance
/// claims them after the minimum idle time.
/// </summary>
internal sealed class RetrySchedule(GroupContext group, InFlightEntries inFlight, CancellationToken stopping)
{
    private const int MaxBatch = 100;
    private const string Work = "retry";

    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_claim = RedisScript.Load<RetrySchedule>("claim");

    private readonly Channel<(InFlightEntry Entry, long RetryAt)> _due = Channel.CreateUnbounded<(InFlightEntry, long)>();

    /// <summary>Schedules the retry of an entry.</summary>
    /// <remarks>Unless the handler has chosen the delay, it is randomly shortened by up to half.</remarks>
    public void Add(InFlightEntry entry, EntryOutcome outcome)
    {
        if (outcome == EntryOutcome.Deferred)
        {
            Add(entry, entry.RequestedDelay);
            return;
        }
        var longest = outcome == EntryOutcome.Interrupted
            ? group.Options.DelayAfterOutage(entry.Interruptions++)
            : group.Options.RetryDelayAfter(entry.Count.Failures - 1);
        Add(entry, longest * (1 - (Random.Shared.NextDouble() / 2)));
    }

    /// <summary>Ends the delay of an entry. Does nothing unless the entry is waiting for its retry in this instance.</summary>
    public void RetryNow(string entryId)
    {
        if (Array.Find(inFlight.Snapshot(), entry => entry.Id == entryId) is { IsScheduled: true } waiting)
        {
            _due.Writer.TryWrite((waiting, waiting.RetryAt));
        }
    }

    /// <summary>Claims and dispatches the entries whose retry is due, until the consumer stops.</summary>
    public async Task RunAsync(Dispatcher dispatcher)
    {
        try
        {
            while (await _due.Reader.WaitToReadAsync(stopping).ConfigureAwait(false))
            {
                // In a standby region, Redis would reject every retry.
                await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                var batch = new List<InFlightEntry>();
                var count = inFlight.CountToRead(MaxBatch);
                while (batch.Count < count && _due.Reader.TryRead(out var due))
                {
                    // If this condition is false, the entry was claimed in the meantime, and may already be scheduled for another time.
                    if (due.Entry.RetryAt == due.RetryAt && due.Entry.TryUnschedule())
                    {
                        batch.Add(due.Entry);
                    }
                }
                if (batch.Count > 0)
                {
                    await RetryAsync(batch, dispatcher).ConfigureAwait(false);
                }
            }
        }
        catch (Exception e) when (stopping.IsCancellationRequested)
        {
            group.Logger.LogDebug(e, "Retries of group {Group} of {Stream} have stopped.", group.Options.Group, group.Stream);
        }
    }

    private void Add(InFlightEntry entry, TimeSpan delay)
    {
        // Free the memory during the delay. When the entry is claimed again, Redis returns its fields.
        entry.Fields = [];
        entry.Value = null;
        entry.Schedule(group.Clock.GetTimestamp() + (long)(delay.TotalSeconds * group.Clock.TimestampFrequency));
        _ = WaitAsync(entry, entry.RetryAt, delay);
    }

    private async Task WaitAsync(InFlightEntry entry, long retryAt, TimeSpan delay)
    {
        await Task.Delay(delay, group.Clock, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _due.Writer.TryWrite((entry, retryAt));
    }

    private async Task RetryAsync(List<InFlightEntry> due, Dispatcher dispatcher)
    {
        RedisResult reply;
        try
        {
            reply = await group.EvaluateAsync(s_claim, [group.Stream],
                [group.Name, group.Consumer, false, .. due.Select(e => (RedisValue)e.Id)], stopping).ConfigureAwait(false);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            group.Report(Work, e);
            due.ForEach(entry => Add(entry, s_retryPause));
            return;
        }
        group.Clear(Work);
        var claimed = StreamEntryReply.ParseAll(reply[1], (long[])reply[3]!).ToDictionary(entry => entry.Id);
        group.ReportDeleted((string[])reply[2]!);
        var dropped = (string[])reply[0]!;
        foreach (var entry in due)
        {
            var isClaimed = claimed.TryGetValue(entry.Id, out var redelivered);
            if (isClaimed && entry.Is(redelivered))
            {
                entry.Redeliver(redelivered, group.Clock.GetTimestamp());
                await dispatcher.AddAsync(entry, stopping).ConfigureAwait(false);
                continue;
            }
            // The entry was acknowledged, deleted or claimed by another instance, or lost in a failover. In the last case, the new primary
            // may have given its id to another event.
            inFlight.Remove(entry);
            await dispatcher.EndTurnAsync(entry, stopping).ConfigureAwait(false);
            if (isClaimed)
            {
                await dispatcher.AddAsync(inFlight.Add([redelivered]), stopping).ConfigureAwait(false);
            }
            // Other instances cannot have claimed the entry so soon. A client outside the group must have acknowledged it or deleted the
            // consumer.
            else if (dropped.Contains(entry.Id) && group.Clock.GetElapsedTime(entry.RetryAt) < group.Precedence)
            {
                StreamMetrics.Dropped.Add(1, group.Tags);
                group.Logger.LogError(
                    "Entry {EntryId} of {Stream} was waiting for its retry when a client outside group {Group} removed it from the "
                    + "pending entries (XACK or XGROUP DELCONSUMER). It will not be handled.",
                    entry.Id, group.Stream, group.Options.Group);
            }
        }
        StreamMetrics.Retries.Add(claimed.Count, group.Tags);
    }
}
