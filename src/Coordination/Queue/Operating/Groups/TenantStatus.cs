namespace AspireRedis.Coordination;

/// <summary>The backlog of a fairness key, and the time for which its group will not start its events.</summary>
internal sealed record TenantStatus(KeyBacklog Backlog, TimeSpan HeldFor)
{
    public Finding? Examine(ConsumerGroupStatus group) => GroupFindings.OfTenant(group, Backlog.Key, Backlog.IsPaused, HeldFor);
}
