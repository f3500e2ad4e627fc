using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>An attempt of a step or an undo that has ended with an exception.</summary>
/// <param name="Decision">The decision of the step's <see cref="RetryPolicy"/>.</param>
/// <param name="HasCalledStep">false if middleware has thrown before it called the step.</param>
/// <param name="IsAnswer">true if the step itself has thrown a <see cref="PermanentFailureException"/>.</param>
internal sealed record FailedAttempt(DeliveryDecision Decision, bool HasCalledStep, bool IsAnswer)
{
    /// <summary>Gets a value indicating whether the step or its commit has thrown a <see cref="RetryLaterException"/>.</summary>
    public bool HasStepAskedToWait { get; init; }

    public bool IsPermanent => Decision.Cause is PermanentFailureException;

    public string Error => IsPermanent ? Decision.Cause!.Message : $"{Decision.Cause!.GetType().Name}: {Decision.Cause.Message}";
}
