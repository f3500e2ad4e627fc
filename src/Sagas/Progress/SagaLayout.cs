namespace AspireRedis.Coordination;

/// <summary>Describes a type of saga to programs that lack its classes, such as the page for operators.</summary>
internal sealed record SagaLayout(string Name, Partitions? Partitions, IReadOnlyList<string> Steps)
{
    private const string StreamPrefix = "saga:";

    /// <summary>Gets a value indicating whether only an earlier release has declared the type, so that its steps are unknown.</summary>
    public bool IsFormer { get; private init; }

    /// <summary>Returns the sagas that instances have reported. A name appears once for each instance that has or once had it.</summary>
    public static IEnumerable<SagaLayout> ReportedBy(IEnumerable<InstanceReport> instances)
    {
        var declared = instances.SelectMany(instance => instance.Extensions).ToList();
        var former = OfFormerGroups(instances.SelectMany(instance => instance.FormerGroups ?? []))
            .Where(type => !declared.Exists(saga => saga.Name == type.Name && saga.Steps.Count > 0));
        return former.Concat(declared.Select(saga => new SagaLayout(saga.Name, saga.Partitions, saga.Steps)));
    }

    /// <summary>Returns the sagas among the groups that a service no longer runs.</summary>
    public static IEnumerable<SagaLayout> OfFormerGroups(IEnumerable<KnownGroup> groups) => groups
        .Where(group => group.Stream.Name.StartsWith(StreamPrefix, StringComparison.Ordinal))
        .Select(group => new SagaLayout(group.Stream.Name[StreamPrefix.Length..], group.Stream.Partitions, Steps: []) { IsFormer = true });

    public static string StreamOf(string name) => StreamPrefix + name;

    public static string GroupOf(string name) => $"saga-{name}";

    /// <summary>Returns the options of the messages. Their ordering key makes a saga do one thing at a time.</summary>
    public EventOptions ToEventOptions() => new EventOptions<SagaMessage>
    {
        Name = Name,
        Stream = StreamOf(Name),
        Schema = SagaMessage.Schema,
        Partitions = Partitions,
        PartitionKey = message => Partitions.KeyIn(message.SagaId),
        FairnessKey = TenantOf,
        AllowsEmptyFairnessKey = true,
        OrderingKey = message => message.SagaId,
    };

    // The queue keeps the order only within a tenant, so the tenant must not depend on an option that a release can change.
    private static string TenantOf(SagaMessage message)
        => message.SagaId.Contains('/', StringComparison.Ordinal) ? Partitions.KeyIn(message.SagaId) : "";
}
