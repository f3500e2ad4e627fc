using static AspireRedis.Coordination.FindingSeverity;

namespace AspireRedis.Coordination;

/// <summary>Decides whether a consumer group or one of its tenants is in trouble.</summary>
internal static class GroupFindings
{
    private const long MaxUnnoticedLag = 1_000;
    private const string HoldRemedy = "A handler or a rate limit has postponed its events. To end the wait early, resume it.";

    private static readonly TimeSpan s_maxUnnoticedDelay = TimeSpan.FromSeconds(10);

    // describe-group.lua reports this wait for a paused tenant.
    private static readonly TimeSpan s_waitOfPause = TimeSpan.FromDays(365);

    // With a short retention, the restart of a service must not make its group seem forgotten.
    private static readonly TimeSpan s_minForgottenPeriod = TimeSpan.FromSeconds(30);

    public static ConsumerGroupState StateOf(ConsumerGroupStatus group) => group switch
    {
        { Consumers: 0, MayRest: true } => ConsumerGroupState.Unused,
        { Consumers: 0, IsExternal: false } => ConsumerGroupState.NoInstance,
        _ => ProgressOf(group),
    };

    /// <summary>Returns the findings about a group, without the dead letters, which belong to its stream.</summary>
    public static IEnumerable<Finding> Of(ConsumerGroupStatus group, FindingLimits limits) => StateOf(group) switch
    {
        ConsumerGroupState.Unused => OfLosses(group),
        ConsumerGroupState.NoInstance => [OfMissingInstance(group), .. OfLosses(group)],
        _ => OfEvents(group, limits),
    };

    /// <summary>Returns the findings about a group's events, whichever instances it has.</summary>
    public static IEnumerable<Finding> OfEvents(ConsumerGroupStatus group, FindingLimits limits)
        => OfProgress(group, limits) is { } progress ? [progress, .. OfLosses(group)] : OfLosses(group);

    /// <summary>Returns the finding about a group that no service runs any more; null if no work is left in it.</summary>
    public static Finding? OfRetired(ConsumerGroupStatus group)
    {
        // The lag includes the overdue timers of the stream.
        if (group is { Lag: 0, Pending: 0 })
        {
            return null;
        }

        var text = $"{SubjectOf(group)} has {Waiting(group.Lag + group.Pending)}, but no service runs it any more.";
        return About(group, Failure, "Stranded work", text) with
        {
            Remedy = "To handle them, add its handler again, or switch it on. "
                + $"To abandon them, remove the group with IConsumerGroups.DeleteAsync(\"{group.Stream}\", \"{group.Group}\").",
            Runbook = "stranded-work",
            IsVisibleInRedis = false,
        };
    }

    /// <summary>Returns a finding if nobody has read a group's events for longer than its stream should keep them.</summary>
    public static Finding? OfRetention(ConsumerGroupStatus group, TimeSpan retentionPeriod)
    {
        var isForgotten = group.SilentFor > retentionPeriod && group.SilentFor > s_minForgottenPeriod;
        if (!isForgotten || group.IsPaused || group.MayRest)
        {
            return null;
        }

        var text = $"Group {group.Group} keeps {group.Stream} from being trimmed, because no consumer reads its events.";
        return About(group, Failure, "Prevents trimming", text) with
        {
            Remedy = "If it is no longer used, remove it from any RequiredGroups, and delete it with IConsumerGroups.DeleteAsync.",
            Runbook = "stranded-work",
            IsVisibleInRedis = false,
        };
    }

    /// <summary>Returns a finding if an operator has paused a tenant, or if the group holds it back for more than a moment.</summary>
    public static Finding? OfTenant(ConsumerGroupStatus group, string tenant, bool isPaused, TimeSpan heldFor)
    {
        if (!isPaused && !IsHeld(heldFor))
        {
            return null;
        }

        // A pause or a hold applies to all streams of the group.
        var subject = $"The tenant {tenant} of the group {group.Group}";
        var text = isPaused ? $"{subject} is paused." : $"{subject} is held for another {Format(heldFor)}.";
        return new Finding(Notice, isPaused ? "Paused tenant" : "Held tenant", $"tenant:{group.Group}:{tenant}", text)
        {
            Remedy = isPaused ? "Its events wait until you resume it." : HoldRemedy,
            Runbook = "paused-work",
            View = "events",
            Parameters = new() { ["stream"] = group.Stream, ["group"] = group.Group, ["key"] = tenant },
            IsVisibleInRedis = true,
        };
    }

    public static bool IsHeld(TimeSpan? heldFor) => heldFor > s_maxUnnoticedDelay;

    private static ConsumerGroupState ProgressOf(ConsumerGroupStatus group) => group switch
    {
        { IsPaused: true } => ConsumerGroupState.Paused,
        _ when group.SilentFor > s_maxUnnoticedDelay => ConsumerGroupState.NotReading,
        _ when group.Lag > MaxUnnoticedLag || group.OldestPendingAge > s_maxUnnoticedDelay => ConsumerGroupState.Delayed,
        { Lag: 0, Pending: 0 } => ConsumerGroupState.UpToDate,
        _ => ConsumerGroupState.Working,
    };

    private static Finding OfMissingInstance(ConsumerGroupStatus group)
    {
        var text = $"{SubjectOf(group)} has no running instance, and {Waiting(group.Lag)}.";
        var finding = About(group, Failure, "No running instance", text);
        return finding with { Remedy = "Start its service, or delete the group if it is no longer used." };
    }

    private static Finding? OfProgress(ConsumerGroupStatus group, FindingLimits limits)
    {
        var subject = SubjectOf(group);
        var waiting = Waiting(group.Lag);
        return ProgressOf(group) switch
        {
            ConsumerGroupState.Paused => DescribePause(),
            _ when group.SilentFor > limits.MaxSilence => DescribeSilence(Failure),
            _ when group.Lag > limits.MaxLag || group.OldestPendingAge > limits.MaxPendingAge => DescribeDelay(Warning),
            ConsumerGroupState.NotReading => DescribeSilence(Notice),
            _ when IsHeld(group.HeldFor) => DescribeHold(Notice),
            ConsumerGroupState.Delayed => DescribeDelay(Notice),
            _ => null,
        };

        Finding DescribePause()
        {
            var finding = About(group, Warning, "Paused", $"{subject} is paused, with {waiting}.");
            return finding with { Remedy = "Its events wait until you resume it.", Runbook = "paused-work" };
        }

        Finding DescribeSilence(FindingSeverity severity)
        {
            var finding = About(group, severity, "Not reading", $"{subject} has {waiting}, but no instance reads.");
            return finding with { Remedy = "Check the log of its service." };
        }

        Finding DescribeHold(FindingSeverity severity)
        {
            var text = $"{subject} is held for another {Format(group.HeldFor!.Value)}, with {waiting}.";
            return About(group, severity, "Held", text) with
            {
                Remedy = HoldRemedy,
                Runbook = "paused-work",
                IsVisibleInRedis = severity == Notice,
            };
        }

        Finding DescribeDelay(FindingSeverity severity)
        {
            if (IsHeld(group.HeldFor))
            {
                return DescribeHold(severity);
            }

            var finding = About(group, severity, "Delayed", $"{subject} is delayed, with {waiting}.") with
            {
                Remedy = AdviseOnDelay(group.LongestTenantWait),
                IsVisibleInRedis = severity == Notice,
            };
            if (group is not { Pending: > 0, OldestPendingAge: { } age })
            {
                return finding;
            }

            var text = $"{subject} has not finished an event that is {Format(age)} old, and has {waiting}.";
            return finding with { Text = text, Parameters = EventsOf(group, "pending") };
        }
    }

    private static string AdviseOnDelay(TimeSpan? tenantWait)
    {
        if (tenantWait is not { } wait || !IsHeld(wait))
        {
            return "If this lasts, look for failing handlers, or start more instances.";
        }

        var cause = wait >= s_waitOfPause ? "It has a paused tenant." : $"It holds a tenant for another {Format(wait)}.";
        return $"{cause} If the waiting events belong to that tenant, resume it to end their wait.";
    }

    private static IEnumerable<Finding> OfLosses(ConsumerGroupStatus group)
    {
        if (group.LostEntries == 0)
        {
            yield break;
        }

        var text = $"{SubjectOf(group)} has lost at least {Finding.Count(group.LostEntries, "event")}.";
        yield return About(group, Failure, "Lost events", text) with
        {
            Key = $"lost-events:{group.Stream}:{group.Group}",
            Remedy = "Find the client that uses MAXLEN, XTRIM or XDEL on this stream.",
            Runbook = "lost-events",
            Parameters = EventsOf(group, "done"),
        };
    }

    private static Finding About(ConsumerGroupStatus group, FindingSeverity severity, string title, string text)
    {
        return new Finding(severity, title, $"group:{group.Stream}:{group.Group}", text)
        {
            Runbook = "stream-lag",
            View = "events",
            Parameters = EventsOf(group, "waiting"),
            IsVisibleInRedis = true,
        };
    }

    private static Dictionary<string, string> EventsOf(ConsumerGroupStatus group, string state)
        => new() { ["state"] = state, ["stream"] = group.Stream, ["group"] = group.Group };

    private static string SubjectOf(ConsumerGroupStatus group) => $"The group {group.Group} of {group.Stream}";

    private static string Waiting(long? count) => count is { } known ? $"{Finding.Count(known, "event")} waiting" : "many events waiting";

    private static string Format(TimeSpan time) => time.TotalMinutes < 2 ? $"{time.TotalSeconds:0} s" : $"{time.TotalMinutes:0} min";
}
