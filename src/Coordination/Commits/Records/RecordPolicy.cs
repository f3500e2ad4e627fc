namespace AspireRedis.Coordination;

/// <summary>How the records of a type are named and written. This class is for the application's records.</summary>
/// <remarks>A feature with records of its own derives a policy from it. Immutable.</remarks>
internal class RecordPolicy
{
    public static RecordPolicy OfApplication { get; } = new();

    /// <summary>Gets a value indicating whether the type has a <see cref="TypeCatalog"/>, so that it can be migrated.</summary>
    public virtual bool HasCatalog => true;

    /// <summary>Gets the reason why the application may not write the records; null if it may.</summary>
    public virtual string? ReadOnlyReason => null;

    /// <summary>Returns the text with which the keys of the records begin.</summary>
    /// <exception cref="InvalidOperationException">The name is reserved.</exception>
    public virtual string NameInKeys(Type type, string name, int version)
    {
        if (name.StartsWith(RecordType.JobPrefix, StringComparison.Ordinal))
        {
            throw new InvalidOperationException(
                $"The record {type} has the name '{name}', but names that begin with '{RecordType.JobPrefix}' are reserved. "
                + "Declare another Name.");
        }

        return name;
    }
}
