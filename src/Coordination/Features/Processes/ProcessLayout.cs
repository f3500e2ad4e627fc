namespace AspireRedis.Coordination;

/// <summary>Describes a type of process to programs that lack its classes, such as the page for operators.</summary>
internal sealed record ProcessLayout(string Name, Partitions? Partitions, IReadOnlyList<string> Steps)
{
    public static string StreamOf(string name) => $"process:{name}";

    public static string GroupOf(string name) => $"process-{name}";

    /// <summary>Returns the options of the messages. Their ordering key makes a process do one thing at a time.</summary>
    public EventOptions ToEventOptions() => new EventOptions<ProcessMessage>
    {
        Name = Name,
        Stream = StreamOf(Name),
        Schema = ProcessMessage.Schema,
        Partitions = Partitions,
        PartitionKey = message => Partitions.KeyIn(message.ProcessId),
        FairnessKey = TenantOf,
        AllowsEmptyFairnessKey = true,
        OrderingKey = message => message.ProcessId,
    };

    // The queue keeps the order only within a tenant, so the tenant must not depend on an option that a release can change.
    private static string TenantOf(ProcessMessage message)
        => message.ProcessId.Contains('/', StringComparison.Ordinal) ? Partitions.KeyIn(message.ProcessId) : "";
}
