namespace AspireRedis.Regions;

/// <summary>The decisions of <see cref="ActiveAgentRole"/>. They use neither the network nor a clock.</summary>
internal sealed class ActiveRules(RegionOptions options)
{
    /// <summary>Returns the next action if the region has no server that could get the write permit.</summary>
    public ActiveAction WithoutServer(RegionNodes nodes, TimeSpan timeWithoutPrimary)
    {
        var limit = options.PromoteAfter;
        if (nodes.Servers.Count > 0)
        {
            // Leaves time for two attempts at a failover. Sentinel starts the second one after twice the timeout.
            limit += options.DownAfter + (3 * options.FailoverTimeout);
        }

        return timeWithoutPrimary > limit ? ActiveAction.LetLeaseExpire : ActiveAction.Wait;
    }

    /// <summary>Returns the next action for the server that is, or should become, the primary.</summary>
    /// <param name="server">The server.</param>
    /// <param name="record">The witnesses' record.</param>
    /// <param name="unfinishedFor">The time since <see cref="IsOperationUnfinished"/> was first true in this epoch.</param>
    public ActiveAction WithServer(ServerState server, WitnessRecord record, TimeSpan unfinishedFor)
    {
        if (server.IsPrimaryOf(record))
        {
            return ActiveAction.RenewPermit;
        }

        // To overtake an operator's switch or promotion would be safe, but would make it fail.
        var mayBeRunning = IsOperationUnfinished(server, record) && unfinishedFor < options.MaxPause;
        return mayBeRunning ? ActiveAction.Wait : ActiveAction.Activate;
    }

    /// <summary>Returns true if the server is in the middle of a switch or promotion.</summary>
    public static bool IsOperationUnfinished(ServerState server, WitnessRecord record)
        => !server.IsPrimary || server.Stamp.IsClosed || server.Epoch != record.Last?.Epoch;

    /// <summary>Returns true if the witnesses must renew the lease now, which also records the stamp.</summary>
    public bool MustRenew(WritePermit held, TimeSpan remaining, WitnessRecord record, RegionStamp stamp)
        => held != record.Last || record.Stamp.Epoch != stamp.Epoch || remaining <= options.LeaseTtl * 0.8;

    /// <summary>Returns the problem of a region whose primary has the write permit; null if there is none.</summary>
    public static string? FindProblem(RegionNodes nodes)
    {
        var idle = nodes.Sentinels.FirstOrDefault(s => s.IsIdle);
        return idle is null ? null : $"the Sentinel {idle.Link.Name} does not monitor the region";
    }
}
