namespace AspireRedis.Coordination;

/// <summary>A consumer group or a leader service, as one instance of a service runs it.</summary>
/// <param name="Service">The name of the service.</param>
/// <param name="Group">The group and its stream, or the name of the leader service and <see cref="Leaders"/>.</param>
/// <param name="Classes">The classes of the application that do the work; empty for the library's own groups.</param>
/// <param name="IsShared">true if the application lets other services do the work too.</param>
internal sealed record ServiceGroup(string Service, ConsumerGroupRegistration Group, string[] Classes, bool IsShared = false)
{
    /// <summary>The stream under which leader services are listed, because their names clash as those of groups do.</summary>
    public const string Leaders = "{leaders}";

    /// <summary>Gets the name of the host, which is that of its project; null if an older library has reported the group.</summary>
    public string? Program { get; init; }

    /// <summary>Gets the <see cref="Classes"/> without those of the service's earlier releases.</summary>
    public string[] CurrentClasses { get; init; } = Classes;

    public bool IsLeader => Group.Stream == Leaders;

    public bool IsExclusive => Classes.Length > 0 && !IsShared;

    /// <summary>Describes each other service that uses this name for other classes.</summary>
    public IEnumerable<Finding> FindClashes(IEnumerable<ServiceGroup> all)
        => all.Where(ClashesWith).Select(other => other.Service).Distinct().Select(DescribeClash);

    /// <summary>Describes each other program that does other work under the same names of the service and the group.</summary>
    /// <remarks>The rollout of a renamed project looks the same, so this must never refuse a release.</remarks>
    public IEnumerable<Finding> FindCopies(IEnumerable<ServiceGroup> running)
        => running.Where(IsCopiedBy).Select(other => other.Program!).Distinct().Select(DescribeCopy);

    private bool IsCopiedBy(ServiceGroup other)
    {
        if (other.Group != Group || other.Service != Service || other.Program is null || other.Program == Program)
        {
            return false;
        }

        // A copy counts as a release of its original, so the original's classes are among its former ones.
        return IsExclusive && other.IsExclusive && !other.CurrentClasses.Intersect(CurrentClasses).Any();
    }

    private Finding DescribeCopy(string otherProgram)
    {
        var programs = new[] { Program, otherProgram }.Order(StringComparer.Ordinal).ToList();
        var problem = IsLeader
            ? $"the leader service '{Group.Group}' with different classes, so only one of them runs"
            : $"the group '{Group.Group}' of {Group.Stream} with different handlers, so each gets only some events";
        var key = $"copied-service:{Service}:{Group.Stream}:{Group.Group}:{string.Join(':', programs)}";
        var text = $"The programs {programs[0]} and {programs[1]} both have the ApplicationName {Service}, and run {problem}.";
        return new Finding(FindingSeverity.Warning, "Copied service", key, text)
        {
            Remedy = $"If one is a copy of the other, give it its own Redis:ApplicationName, and another name than '{Group.Group}'. "
                + "If the project was renamed, this finding ends with the rollout. "
                + $"If both do the same work, add redis.Shares(\"{Group.Group}\").",
        };
    }

    private bool ClashesWith(ServiceGroup other)
    {
        if (other.Group != Group || other.Service == Service)
        {
            return false;
        }

        return IsExclusive && other.IsExclusive && !other.Classes.Intersect(Classes).Any();
    }

    // Both services produce the same key, so that the page for operators shows it once.
    private Finding DescribeClash(string otherService)
    {
        var services = new[] { Service, otherService }.Order(StringComparer.Ordinal).ToList();
        var problem = IsLeader
            ? $"the leader service '{Group.Group}', so only one would run. Pass another name to AddLeaderService"
            : $"the group '{Group.Group}' of {Group.Stream}, so each would get only some events. Pass another group name to AddHandler";
        var key = $"shared-group:{Group.Stream}:{Group.Group}:{string.Join(':', services)}";
        var text = $"The services {services[0]} and {services[1]} both have {problem} in the newer service.";
        return new Finding(FindingSeverity.Warning, "Shared group", key, text)
        {
            Remedy = $"If that service takes over the work, or was renamed, add redis.Shares(\"{Group.Group}\") instead.",
        };
    }
}
