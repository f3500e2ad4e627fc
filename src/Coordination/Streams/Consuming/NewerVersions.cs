using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Determines how long entries with a newer schema version wait for an upgrade. Safe for concurrent use.
/// </summary>
internal sealed class NewerVersions(GroupContext group)
{
    private readonly Lock _lock = new();
    private DateTimeOffset _firstSeen;
    private DateTimeOffset _lastSeen;

    /// <summary>Returns whether an entry should wait for an upgraded instance.</summary>
    /// <remarks>
    /// The wait starts when the entry was appended, or when this instance first received such an entry, whichever is
    /// later. Otherwise, a group that works through a backlog would move old entries to the dead letters immediately.
    /// </remarks>
    public bool MayBeKnownSoon(InFlightEntry entry, StreamDecodeException reason)
    {
        var now = group.Clock.GetUtcNow();
        var since = Observe(entry, reason, now);
        var appended = StreamFields.AppendedAt(entry.Id);

        // If a client chose the entry id, its time can be in the future.
        if (appended > since && appended < now)
        {
            since = appended;
        }

        return now - since < group.Options.NewerVersionsWait;
    }

    /// <summary>Returns the time since which such entries have been arriving without a long gap.</summary>
    private DateTimeOffset Observe(InFlightEntry entry, StreamDecodeException reason, DateTimeOffset now)
    {
        var wait = group.Options.NewerVersionsWait;
        lock (_lock)
        {
            // The gap must be longer than MinIdle, because postponed entries are redelivered at that interval.
            if (now - _lastSeen > wait + (2 * group.Options.MinIdle))
            {
                _firstSeen = now;
                group.Logger.LogWarning(
                    "Group {Group} cannot read entry {EntryId} of {Stream} yet. "
                    + "Such entries wait up to {Wait} for an upgraded instance: {Reason}.",
                    group.Options.Group, entry.Id, group.Stream, wait, reason.Message);
            }

            _lastSeen = now;
            return _firstSeen;
        }
    }
}
