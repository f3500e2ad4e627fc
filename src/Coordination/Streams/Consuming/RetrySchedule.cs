using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Retries failed entries after a delay, during which they stay assigned to this instance.</summary>
/// <remarks>If the instance crashes, another one claims the entries after the minimum idle time.</remarks>
internal sealed class RetrySchedule(GroupContext group, InFlightEntries inFlight, Dispatcher dispatcher)
{
    private const int MaxBatch = 100;
    private const string Work = "retry";

    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_claim = RedisScript.Load<RetrySchedule>("claim");

    private readonly Channel<DueRetry> _due = Channel.CreateUnbounded<DueRetry>();

    // RunAsync sets this token before the first entry is read.
    private CancellationToken _stopping;

    public void Add(InFlightEntry entry, TimeSpan delay)
    {
        var retryAt = group.Clock.GetTimestamp() + (long)(delay.TotalSeconds * group.Clock.TimestampFrequency);
        entry.WaitForRetry(retryAt);
        _ = WaitAsync(new DueRetry(entry, retryAt), delay);
    }

    /// <inheritdoc cref="EntrySource.RetryNow"/>
    public void RetryNow(string entryId)
    {
        var waiting = Array.Find(inFlight.Snapshot(), entry => entry.Id == entryId);
        if (waiting?.State == EntryState.WaitingForRetry)
        {
            _due.Writer.TryWrite(new DueRetry(waiting, waiting.RetryAt));
        }
    }

    /// <summary>Claims and dispatches the entries whose retry is due, until the consumer stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        _stopping = stopping;
        try
        {
            while (await _due.Reader.WaitToReadAsync(stopping).ConfigureAwait(false))
            {
                // In a standby region, Redis would reject every retry.
                await group.Primary.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
                var batch = TakeDue();
                if (batch.Count > 0)
                {
                    await RetryAsync(batch).ConfigureAwait(false);
                }
            }
        }
        catch (Exception e) when (stopping.IsCancellationRequested)
        {
            group.Logger.LogDebug(
                e, "Retries of group {Group} of {Stream} have stopped.", group.Options.Group, group.Stream);
        }
    }

    private async Task WaitAsync(DueRetry retry, TimeSpan delay)
    {
        await Task.Delay(delay, group.Clock, _stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _due.Writer.TryWrite(retry);
    }

    private List<InFlightEntry> TakeDue()
    {
        List<InFlightEntry> batch = [];
        var count = inFlight.CountToRead(MaxBatch);
        while (batch.Count < count && _due.Reader.TryRead(out var due))
        {
            // The entry may have been claimed in the meantime, and may already be scheduled for another time.
            if (due.Entry.RetryAt == due.At && due.Entry.TryBeginRetry())
            {
                batch.Add(due.Entry);
            }
        }

        return batch;
    }

    private async Task RetryAsync(List<InFlightEntry> due)
    {
        RedisResult reply;
        try
        {
            RedisValue[] arguments = [group.Name, group.Consumer, false, .. due.Select(entry => entry.Id)];
            reply = await group.EvaluateAsync(s_claim, group.Keys, arguments, _stopping).ConfigureAwait(false);
        }
        catch (Exception e) when (!_stopping.IsCancellationRequested)
        {
            group.Report(Work, e);
            foreach (var entry in due)
            {
                Add(entry, s_retryPause);
            }

            return;
        }

        group.Clear(Work);
        var dropped = (string[])reply[0]!;
        var claimed = StreamEntryReply.ParseAll(reply[1]).ToDictionary(entry => entry.Id);
        group.ReportDeleted((string[])reply[2]!);

        foreach (var entry in due)
        {
            if (claimed.TryGetValue(entry.Id, out var redelivered))
            {
                await DispatchAsync(entry, redelivered).ConfigureAwait(false);
                continue;
            }

            // The entry was acknowledged, deleted or claimed by another instance, or lost in a failover.
            await ForgetAsync(entry).ConfigureAwait(false);
            if (dropped.Contains(entry.Id))
            {
                ReportDropped(entry);
            }
        }

        StreamMetrics.Retries.Add(claimed.Count, group.Tags);
    }

    private async Task DispatchAsync(InFlightEntry entry, StreamEntryReply redelivered)
    {
        if (entry.Is(redelivered))
        {
            entry.Redeliver(redelivered, group.Clock.GetTimestamp());
            await dispatcher.AddAsync(entry, _stopping).ConfigureAwait(false);
            return;
        }

        // The new primary has given the id to another event.
        await ForgetAsync(entry).ConfigureAwait(false);
        var added = inFlight.Add([redelivered]);
        await dispatcher.AddAsync(added, _stopping).ConfigureAwait(false);
    }

    private ValueTask ForgetAsync(InFlightEntry entry)
    {
        inFlight.Remove(entry);
        return dispatcher.EndTurnAsync(entry, _stopping);
    }

    private void ReportDropped(InFlightEntry entry)
    {
        if (group.Clock.GetElapsedTime(entry.RetryAt) >= group.Precedence)
        {
            // The retry is so late that another instance may have claimed and handled the entry.
            return;
        }

        StreamMetrics.Dropped.Add(1, group.Tags);
        group.Logger.LogError(
            "Entry {EntryId} of {Stream} was waiting for its retry when a client outside group {Group} removed it "
            + "from the pending entries (XACK or XGROUP DELCONSUMER). It will not be handled.",
            entry.Id, group.Stream, group.Options.Group);
    }

    private readonly record struct DueRetry(InFlightEntry Entry, long At);
}
