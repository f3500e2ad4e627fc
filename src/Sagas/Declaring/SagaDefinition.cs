namespace AspireRedis.Coordination;

/// <summary>A type of saga, as this instance declares it.</summary>
internal sealed class SagaDefinition(Type state)
{
    public static readonly TimeSpan MaxWait = TimeSpan.FromDays(3653);

    public Type State => state;

    public string Name
    {
        get => field ??= TypeName.Of(state, configured: null);
        set;
    }

    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromDays(7);

    public Action<ConsumerGroupOptions> ConfigureGroup { get; set; } = group => group.DeleteHandled = true;

    public List<StepDefinition> Steps { get; } = [];

    /// <summary>Gets or sets the function that runs in the commit that ends a saga; null if there is none.</summary>
    public Func<IRedisTransaction, SagaInfo, Task>? OnEnd { get; set; }

    public StepDefinition? Find(string? name) => Steps.Find(step => step.Name == name);

    public SagaLayout Describe(Partitions? partitions)
        => new(Name, partitions, Steps.ConvertAll(step => step.Name));
}
