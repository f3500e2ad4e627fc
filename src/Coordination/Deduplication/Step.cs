namespace AspireRedis.Coordination;

/// <summary>Identifies a transaction within a <see cref="StepScope"/>.</summary>
/// <remarks>
/// A step stores its label and its result in the first free slot of its subject. The label names its place in the code, because a
/// repetition can take another path: the first attempt may have recorded an error, and the second records the success.
/// </remarks>
/// <param name="Subject">The first record of the transaction, its locks, or its name.</param>
/// <param name="FirstSlot">The lowest slot in which an earlier attempt can have stored this step.</param>
/// <param name="Label">
/// The application's build id, a hash of the code location, and the number of this step among all steps with its subject.
/// </param>
internal sealed record Step(string Subject, int FirstSlot, byte[] Label)
{
    public const int BuildLength = 6;
    public const int PositionLength = 6;

    /// <summary>Returns true if a slot contains this step. Places in another build cannot be compared, so there the order counts.</summary>
    public bool IsIn(ReadOnlySpan<byte> stored) => stored.StartsWith(Label.AsSpan(0, BuildLength))
        ? stored.StartsWith(Label.AsSpan()[..^PositionLength])
        : stored[..Label.Length].EndsWith(Label.AsSpan()[^PositionLength..]);
}
