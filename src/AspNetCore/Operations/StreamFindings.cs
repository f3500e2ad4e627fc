using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Describes dead letters, the mistakes of other clients, and each group whose <see cref="ConsumerGroupStatus.State"/> needs attention.
/// </summary>
internal static class StreamFindings
{
    private const int MaxErrorsRead = 3;
    private const int MaxErrorLength = 200;

    public static async Task<List<Finding>> FindAsync(PageScope scope, IReadOnlyList<StreamOverview> streams)
    {
        List<Finding> findings = [];
        foreach (var stream in streams)
        {
            if (stream.Error is not null)
            {
                var text = $"The stream {stream.Name} cannot be read: {stream.Error}";
                findings.Add(Finding.Severe(text, "events", new { Stream = stream.Name }));
            }

            if (stream.Dead > 0)
            {
                var text = $"The stream {stream.Name} has {Finding.Count(stream.Dead, "dead letter")}";
                findings.Add(Finding.Severe(text, "events", new { State = "dead", Stream = stream.Name }));
            }
        }

        var groups = streams.SelectMany(stream => stream.Groups).ToList();
        findings.AddRange(groups.Where(group => group.LostEntries > 0).Select(DescribeLoss));
        findings.AddRange(FindEntriesUnderNames(scope));

        var delayed = groups.Where(group => group.State == ConsumerGroupState.Delayed).Take(MaxErrorsRead).ToList();
        foreach (var group in groups)
        {
            var lastError = delayed.Contains(group) ? await ReadLastErrorAsync(scope, group).ConfigureAwait(false) : null;
            if (Describe(scope, group, lastError) is { } finding)
            {
                findings.Add(finding);
            }
        }

        return findings;
    }

    private static Finding DescribeLoss(ConsumerGroupStatus group)
    {
        var text = $"The group {group.Group} of {group.Stream} has lost at least {Finding.Count(group.LostEntries, "event")}. "
            + "Find the client that uses MAXLEN, XTRIM or XDEL on this stream";
        return Finding.Severe(text, "events", new { State = "done", group.Stream, group.Group });
    }

    private static IEnumerable<Finding> FindEntriesUnderNames(PageScope scope)
    {
        return scope.Instances
            .Where(instance => instance.IsRunning)
            .SelectMany(instance => instance.Streams)
            .Where(stream => stream.HasEntriesUnderName)
            .DistinctBy(stream => stream.Name)
            .Select(stream => Finding.Warning(BareNameMonitor.Describe(stream.ToStream()), "events", new { Stream = stream.Name }));
    }

    private static Finding? Describe(PageScope scope, ConsumerGroupStatus group, string? lastError)
    {
        var subject = $"The group {group.Group} of {group.Stream}";
        var waiting = group.Lag is { } lag ? $"{Finding.Count(lag, "event")} waiting" : "many events waiting";
        var waitingEvents = new { State = "waiting", group.Stream, group.Group };
        return group.State switch
        {
            ConsumerGroupState.NoInstance when !IsExplainedByServices(scope, group)
                => Finding.Severe($"{subject} has no running instance, and {waiting}", "events", waitingEvents),
            ConsumerGroupState.Paused
                => Finding.Warning($"{subject} is paused, with {waiting}", "events", waitingEvents),
            ConsumerGroupState.NotReading
                => Finding.Severe($"{subject} has {waiting}, but no instance reads. Check its service", "events", waitingEvents),
            ConsumerGroupState.Delayed when group is { Pending: > 0, OldestPendingAge: not null }
                => DescribePending(),
            ConsumerGroupState.Delayed
                => Finding.Warning($"{subject} is delayed, with {waiting}", "events", waitingEvents),
            _ => null,
        };

        Finding DescribePending()
        {
            var age = group.OldestPendingAge!.Value;
            var ageText = age.TotalMinutes < 2 ? $"{age.TotalSeconds:0} s" : $"{age.TotalMinutes:0} min";
            var text = $"{subject} has not finished an event that is {ageText} old, and has {waiting}";
            if (lastError is not null)
            {
                text += $". Its last error: {lastError}";
            }

            return Finding.Warning(text, "events", new { State = "pending", group.Stream, group.Group });
        }
    }

    /// <summary>Returns true if the instances are unknown, or if the group is idle and a stopped service already lists it.</summary>
    private static bool IsExplainedByServices(PageScope scope, ConsumerGroupStatus group)
    {
        if (scope.Failure is not null)
        {
            return true;
        }

        var isListed = scope.Instances.Exists(instance => instance.Groups.Contains(new(group.Stream, group.Group)));
        return isListed && group is { Lag: 0, Pending: 0 };
    }

    /// <summary>Returns the last error of a group's oldest pending event; null if it has none.</summary>
    private static async Task<string?> ReadLastErrorAsync(PageScope scope, ConsumerGroupStatus group)
    {
        try
        {
            var query = new EventQuery(group.Stream, group.Group, EventState.Pending, Cursor: null) { IsSingle = true, IsWhole = true };
            var events = scope.Browser.ReadAsync(query, scope.Aborted).Select(row => row.Event);
            var stored = await events.FirstOrDefaultAsync(found => found is not null, scope.Aborted).ConfigureAwait(false);
            var error = stored is null ? null : scope.Mask.Apply(stored).Error;
            return error?.Length > MaxErrorLength ? error[..MaxErrorLength] : error;
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            // The finding is still useful without the error.
            return null;
        }
    }
}
