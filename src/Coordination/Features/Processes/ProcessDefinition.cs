namespace AspireRedis.Coordination;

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

    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromDays(7);

    public Action<ConsumerGroupOptions> ConfigureGroup { get; set; } = group => group.DeleteHandled = true;

    public List<StepDefinition> Steps { get; } = [];

    /// <summary>Returns the id of a step or its undo. Redis stores it, so it must never change.</summary>
    public static string CodeOf(string step, bool isUndo) => isUndo ? $"undo:{step}" : $"step:{step}";

    public bool HasCode(string code)
        => Steps.Exists(step => code == CodeOf(step.Name, isUndo: false) || code == CodeOf(step.Name, step.HasUndo));

    public StepDefinition? Find(string? name) => Steps.Find(step => step.Name == name);

    public ProcessLayout Describe(Partitions? partitions)
        => new(Name, partitions, Steps.ConvertAll(step => step.Name));
}
