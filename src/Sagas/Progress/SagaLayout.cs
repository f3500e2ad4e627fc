namespace AspireRedis.Coordination;

/// <summary>Describes a type of saga to programs that lack its classes, such as the page for operators.</summary>
internal sealed record SagaLayout(string Name, Partitions? Partitions, IReadOnlyList<string> Steps)
{
    /// <summary>Returns the sagas that instances have reported. A name appears once for each instance that has it.</summary>
    public static IEnumerable<SagaLayout> ReportedBy(IEnumerable<InstanceReport> instances)
        => instances.SelectMany(instance => instance.Extensions).Select(saga => new SagaLayout(saga.Name, saga.Partitions, saga.Steps));

    public static string StreamOf(string name) => $"saga:{name}";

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
