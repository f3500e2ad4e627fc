namespace AspireRedis.Coordination;

/// <summary>The state that a replay has computed.</summary>
/// <param name="Value">The state; null if there were no events.</param>
/// <param name="IgnoredProperty">A sentence about the first event with a property that this code lacks; null if there is none.</param>
internal readonly record struct FoldedState(object? Value, string? IgnoredProperty)
{
    /// <summary>Returns the state of a whole history, unless an ignored property may have mattered, as a new fee does.</summary>
    /// <param name="type">The type of the record.</param>
    /// <param name="stored">The state that the last writer has computed from the same events.</param>
    /// <exception cref="InvalidDataException">A property was ignored, and the stored state does not confirm the result.</exception>
    public object ConfirmWith(RecordType type, StoredRecord stored)
    {
        if (IgnoredProperty is not null && !type.AgreesWith(stored, Value!))
        {
            throw new InvalidDataException(
                $"{IgnoredProperty} Without it, the replay differs from the stored state. Upgrade this instance, or add an Upcast.");
        }

        return Value!;
    }
}
