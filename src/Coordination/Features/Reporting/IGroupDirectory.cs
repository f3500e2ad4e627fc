namespace AspireRedis.Coordination;

/// <summary>Knows which consumer groups are running now, and which ones each service has run.</summary>
internal interface IGroupDirectory
{
    Task<ActiveGroups> ListActiveAsync(CancellationToken cancellationToken);

    /// <summary>Returns the groups that any release of a service has run, unless they were forgotten.</summary>
    Task<List<KnownGroup>> ListKnownAsync(string service, CancellationToken cancellationToken);

    Task RememberAsync(string service, KnownGroup group, CancellationToken cancellationToken);

    Task ForgetAsync(string service, KnownGroup group, CancellationToken cancellationToken);
}

/// <summary>The groups of all running instances.</summary>
/// <param name="Groups">One item for each group of each instance.</param>
/// <param name="IsComplete">false if instances may be missing, for example just after an outage.</param>
internal sealed record ActiveGroups(IReadOnlyList<ServiceGroup> Groups, bool IsComplete);

/// <summary>A group that a service has run. It includes the partitions, because a later release may not declare them.</summary>
internal sealed record KnownGroup(StreamReport Stream, string Group)
{
    public ConsumerGroupRegistration ToRegistration() => new(Stream.Name, Group);
}
