using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Specifies what a saga is doing.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<SagaStatus>))]
public enum SagaStatus
{
    /// <summary>A step is queued, is running, or waits for a retry.</summary>
    Running,

    /// <summary>The saga waits for a signal or a time.</summary>
    Waiting,

    /// <summary>The saga has failed or was cancelled, and is undoing its steps.</summary>
    Undoing,

    /// <summary>The saga cannot continue, for example because an undo keeps failing, or a step is missing.</summary>
    Stuck,

    /// <summary>The saga has completed successfully.</summary>
    Completed,

    /// <summary>The saga has failed or was cancelled. Each step that has begun and has an undo is undone.</summary>
    Undone,

    /// <summary>The saga has ended early, after a pivot or in a new round. The final work stays, and the rest is undone.</summary>
    Stopped,
}

/// <summary>An entry in the timeline of a saga.</summary>
/// <param name="At">The time.</param>
/// <param name="Step">The current step at that time; null if there was none.</param>
/// <param name="Text">A description for people.</param>
/// <param name="TraceId">The id of the trace; null if there is none.</param>
public sealed record SagaEntry(DateTimeOffset At, string? Step, string Text, string? TraceId);

/// <summary>Describes a saga at one moment. Immutable.</summary>
public class SagaInfo
{
    internal SagaInfo(string name, string id, SagaRecord record)
    {
        Name = name;
        Id = id;
        Record = record;
    }

    /// <summary>Gets the name of the saga type.</summary>
    public string Name { get; }

    /// <summary>Gets the id of the saga.</summary>
    public string Id { get; }

    /// <summary>Gets the status.</summary>
    public SagaStatus Status => Record.Status!.Value;

    /// <summary>Gets a value indicating whether the saga is completed, undone or stopped.</summary>
    public bool HasEnded => Record.HasEnded;

    /// <summary>Gets the step that is being run, awaited or undone; null if there is none.</summary>
    public string? Step => Record.Step;

    /// <summary>Gets the number of the attempt, starting at 1. Only a failure increases it.</summary>
    public int Attempt => Record.Failures + 1;

    /// <summary>Gets the number of attempts that the current step or undo may make; null until one has failed.</summary>
    public int? MaxAttempts => Record.MaxAttempts == 0 ? null : Record.MaxAttempts;

    /// <summary>Gets the time of the last change.</summary>
    public DateTimeOffset ChangedAt => Record.ChangedAt;

    /// <summary>Gets the time of the next attempt, the end of a wait, or the deletion; null if no timer is set.</summary>
    public DateTimeOffset? DueAt => Record.DueAt;

    /// <summary>Gets the name of the signal type that the saga waits for; null if there is none.</summary>
    public string? AwaitedSignal => Record.AwaitedSignal;

    /// <summary>Gets the last error of the current step or undo; null if there is none.</summary>
    public string? Error => Record.Error;

    /// <summary>Gets the reason why the saga has begun to undo its steps; null if it has not.</summary>
    public string? UndoReason => Record.UndoReason;

    /// <summary>Gets the result of the request to cancel the saga.</summary>
    public CancellationStatus Cancellation => Record.Cancellation;

    /// <summary>Gets a value indicating whether the last step has succeeded, so that a cancellation has no effect.</summary>
    /// <remarks>If this is false, a cancellation can still come too late, for example after a pivot.</remarks>
    public bool IsTooLateToCancel => Record.HasDoneAllSteps;

    /// <summary>Gets the last 50 entries of the timeline, oldest first.</summary>
    public IReadOnlyList<SagaEntry> Timeline => Record.Timeline;

    internal SagaRecord Record { get; }

    internal SeenPosition Position => new(Record.Visit, Record.Calls);
}

/// <inheritdoc/>
/// <typeparam name="T">The state of the saga.</typeparam>
public sealed class SagaInfo<T> : SagaInfo
    where T : class
{
    internal SagaInfo(SagaInfo saga, T state)
        : base(saga.Name, saga.Id, saga.Record)
        => State = state;

    /// <summary>Gets the state, which is at least as recent as the status.</summary>
    public T State { get; }
}
