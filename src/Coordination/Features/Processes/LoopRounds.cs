namespace AspireRedis.Coordination;

/// <summary>Specifies what a failure or a cancellation does with the finished rounds of a loop.</summary>
public enum LoopRounds
{
    /// <summary>No choice is made. If a loop repeats a step that has an undo, the process is stuck.</summary>
    Unspecified,

    /// <summary>
    /// Finished rounds are never undone. The steps and waits with this value form a round. The round is finished when the process
    /// leaves them after a success, or returns to the first. Before a round, the process can be cancelled even after a pivot.
    /// </summary>
    Keep,

    /// <summary>All rounds are undone in reverse, for up to 1,000 steps.</summary>
    Undo,
}
