namespace AspireRedis.Coordination;

/// <summary>Describes a type of process to programs that lack its classes, such as the page for operators.</summary>
internal sealed record ProcessType(string Name, Partitions? Partitions, bool HasTenants, IReadOnlyList<string> Steps)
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
        PartitionKey = TenantOf,
        FairnessKey = HasTenants ? TenantOf : null,
        OrderingKey = message => message.ProcessId,
    };

    private static string TenantOf(ProcessMessage message) => Partitions.KeyIn(message.ProcessId);
}
