namespace AspireRedis.Regions;

/// <summary>The decisions of <see cref="StandbyAgentRole"/>. They use neither the network nor a clock.</summary>
/// <remarks>In each method, <c>primary</c> is the active region's primary, or null if it is unavailable.</remarks>
internal sealed class StandbyRules(RegionOptions options, string activeRegion)
{
    private static readonly TimeSpan s_maxClockLag = TimeSpan.FromSeconds(1);

    /// <summary>Returns true if the server still has the role and the data from a time when its region was active.</summary>
    public static bool IsFormerPrimary(ServerState head, WritePermit active)
        => head is { IsPrimary: true, IsEmpty: false } && head.Epoch < active.Epoch;

    /// <summary>Returns true if the active region is lost, and the agent may take over without an operator.</summary>
    public bool ShouldTakeOver(ServerState? primary, WitnessRecord record, TimeSpan timeWithoutPrimary)
    {
        var isLost = primary is null && record.Holder is null && timeWithoutPrimary >= options.PromoteAfter;
        return isLost && options.PromoteAutomatically;
    }

    /// <summary>Returns the problem with the main replica's connection or clock; null if there is none.</summary>
    public string? FindProblem(ServerState? primary, ServerState head, WitnessRecord record)
    {
        if (primary is null)
        {
            return $"region '{activeRegion}' has no primary with a write permit that can be reached";
        }

        if (!head.Info.IsLinked || !head.ReplicatesFromOutside(options.Own))
        {
            return $"{head.Link.Name} does not replicate from {primary.Link.Name}";
        }

        // The current permit expires within LeaseTtl. Any further time would delay a promotion.
        var clockLag = record.TimeUntilExpiry(head.Time) - options.LeaseTtl;
        if (clockLag > s_maxClockLag)
        {
            return $"the clock of {head.Link.Name} is {clockLag.TotalSeconds:0} s behind that of the active region";
        }

        return null;
    }
}
