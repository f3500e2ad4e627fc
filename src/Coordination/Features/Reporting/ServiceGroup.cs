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

    public bool IsLeader => Group.Stream == Leaders;

    public bool IsExclusive => Classes.Length > 0 && !IsShared;

    /// <summary>Describes each other service that uses this name for other classes.</summary>
    public IEnumerable<Finding> FindClashes(IEnumerable<ServiceGroup> all)
        => all.Where(ClashesWith).Select(other => other.Service).Distinct().Select(DescribeClash);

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
