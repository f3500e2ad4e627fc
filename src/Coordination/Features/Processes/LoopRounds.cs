namespace AspireRedis.Coordination;

/// <summary>Specifies what a failure or a cancellation does with the finished rounds of a loop.</summary>
public enum LoopRounds
{
    /// <summary>No choice is made. If a loop repeats a step that has an undo, the process is stuck.</summary>
    Unspecified,

    /// <summary>
    /// Finished rounds are never undone. A round is finished when the last of its steps with this value has succeeded; waits do
    /// not count. Between two rounds, the process can be cancelled even after a pivot.
    /// </summary>
    Keep,

    /// <summary>All rounds are undone in reverse, for up to 1,000 steps.</summary>
    Undo,
}
