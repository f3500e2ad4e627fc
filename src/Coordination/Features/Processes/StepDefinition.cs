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
