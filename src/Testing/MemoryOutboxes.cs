using System.Diagnostics;

namespace AspireRedis.Testing;

/// <summary>Extends one wait of a test to the hosts' SQL outboxes.</summary>
internal sealed class MemoryOutboxes(MemoryState state, TimeSpan timeout)
{
    private readonly long _start = Stopwatch.GetTimestamp();

    /// <summary>Returns true if no outbox has a due event, and none has caused new work. Otherwise, wakes the relay.</summary>
    /// <exception cref="TimeoutException">An outbox still has due events after the timeout.</exception>
    public async Task<bool> AreIdleAsync(CancellationToken cancellationToken)
    {
        var changed = state.Read(() => state.Changed);
        var outboxes = state.Read(() => state.Hosts.Where(host => !host.HasStopped).SelectMany(host => host.Outboxes).ToList());
        foreach (var outbox in outboxes)
        {
            if (!await outbox.HasDueEventsAsync(cancellationToken).ConfigureAwait(false))
            {
                continue;
            }

            if (Stopwatch.GetElapsedTime(_start) > timeout)
            {
                throw new TimeoutException($"The outbox '{outbox.Name}' still has events after {timeout}. See the log of its relay.");
            }

            outbox.WakeRelay();
            await Task.Delay(1, cancellationToken).ConfigureAwait(false);
            return false;
        }

        // During the queries, a relay may have started a handler, and a handler may have saved an event.
        return outboxes.Count == 0 || state.Read(() => !changed.IsCompleted && !state.Busy.Any());
    }
}
