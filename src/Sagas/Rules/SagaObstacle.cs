namespace AspireRedis.Coordination;

/// <summary>An error that is no failure of a step, so it makes the saga stuck and undoes nothing.</summary>
/// <param name="Cause">The exception.</param>
/// <param name="HasCalledStep">true if this attempt has called the step.</param>
/// <param name="IsRetried">true if the saga keeps trying; false if it waits for an operator.</param>
internal sealed record SagaObstacle(Exception Cause, bool HasCalledStep, bool IsRetried)
{
    public static InvalidDataException StateWasDeleted(string id) => new($"The record with the state of '{id}' was deleted.");
}
