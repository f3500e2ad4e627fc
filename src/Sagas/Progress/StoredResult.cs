namespace AspireRedis.Coordination;

/// <summary>The result of a step or an undo, as an inbox stores it.</summary>
/// <param name="Key">The key of the saga's record.</param>
/// <param name="Visit">The <see cref="SagaRecord.Visit"/> of the step that has produced this result.</param>
/// <param name="State">The new state; null if the result has none.</param>
/// <param name="Step">The step to go to; null for the following one.</param>
/// <param name="FailureReason">The argument of <see cref="Next.Fail"/>; null if the step has succeeded.</param>
/// <param name="IsFinish">true if the result completes the saga.</param>
/// <param name="IsNewRound">true if the result begins a new round.</param>
/// <param name="Delay">The time to wait before the saga continues.</param>
internal sealed record StoredResult(
    string Key,
    int Visit,
    SagaPayload? State,
    string? Step,
    string? FailureReason,
    bool IsFinish,
    bool IsNewRound,
    TimeSpan Delay);
