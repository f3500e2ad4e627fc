namespace AspireRedis.Coordination;

/// <summary>Calls the application's code for a step or its undo.</summary>
internal delegate Task<Next> StepCall(object step, object state, StepContext context, CancellationToken token);

/// <summary>A place in a saga, as this instance declares it.</summary>
internal abstract record StepDefinition(string Name)
{
    public StepOptions Options { get; } = new();

    public bool HasUndo { get; init; }

    public bool IsTransactional { get; init; }

    /// <summary>Gets a value indicating whether a failed attempt may have done final work, which no undo can take back.</summary>
    /// <remarks>Such a step is retried until it returns a result or throws a <see cref="PermanentFailureException"/>.</remarks>
    public bool MustAnswer => Options.IsPivot && this is CallDefinition { HasUndo: false, IsTransactional: false };
}

/// <summary>A step that calls a class of the application.</summary>
internal sealed record CallDefinition(string Name, Type Class, StepCall CallAsync) : StepDefinition(Name)
{
    /// <summary>Gets the function that turns the state and an error into a result; null if a failure undoes the saga.</summary>
    public Func<object, string, Next>? OnFailure { get; init; }
}

/// <summary>A step that waits for a signal.</summary>
internal sealed record WaitDefinition(string Name, Type Signal) : StepDefinition(Name)
{
    /// <summary>Gets the longest wait; null if <see cref="DeadlineOf"/> decides.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>Gets the function that returns the deadline for a state, or null for a wait without one.</summary>
    public Func<object, DateTimeOffset?> DeadlineOf { get; init; } = _ => null;

    public required Func<object, object, Next> OnSignal { get; init; }

    public required Func<object, Next> OnTimeout { get; init; }
}
