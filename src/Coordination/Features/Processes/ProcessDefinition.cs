namespace AspireRedis.Coordination;

/// <summary>Calls the application's code for a step or its undo.</summary>
internal delegate Task<Next> StepCall(IServiceProvider scope, object state, StepContext context, CancellationToken token);

/// <summary>A step, or a wait for a signal.</summary>
internal sealed record StepDefinition(string Name, StepCall CallAsync)
{
    public StepOptions Options { get; } = new();

    public bool HasUndo { get; init; }

    public bool IsTransactional { get; init; }

    public Type? Signal { get; init; }

    public TimeSpan SignalTimeout { get; init; }
}

/// <summary>A type of process, as this instance declares it.</summary>
internal sealed class ProcessDefinition(Type state)
{
    public static readonly TimeSpan MaxWait = TimeSpan.FromDays(3653);

    public Type State => state;

    public string Name
    {
        get => field ??= TypeName.Of(state, configured: null);
        set;
    }

    public bool HasTenants { get; set; }

    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromDays(7);

    public Action<ConsumerGroupOptions> ConfigureGroup { get; set; } = group => group.DeleteHandled = true;

    public List<StepDefinition> Steps { get; } = [];

    public StepDefinition? Find(string? name) => Steps.Find(step => step.Name == name);

    public ProcessType Describe(Partitions? partitions)
        => new(Name, partitions, HasTenants, Steps.ConvertAll(step => step.Name));
}
