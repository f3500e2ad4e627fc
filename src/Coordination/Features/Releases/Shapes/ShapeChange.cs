namespace AspireRedis.Coordination;

/// <summary>Specifies how a class fails to allow the values of an earlier <see cref="JsonShape"/>.</summary>
internal enum ShapeChangeKind
{
    /// <summary>A property, an enum member or a derived type is gone.</summary>
    Removed,

    /// <summary>One of these is gone, and another is new beside it. It may have been renamed.</summary>
    Replaced,

    /// <summary>A value has another type, or allows less than before.</summary>
    Narrowed,

    /// <summary>A converter writes the value on one side, so only stored values can show whether the class reads it.</summary>
    Converted,
}

/// <summary>A reason why a class does not allow all values of an earlier <see cref="JsonShape"/>.</summary>
/// <param name="Kind">The kind of the change.</param>
/// <param name="Text">The change, as it follows the name of the class in a sentence: <c>drops $.discount</c>.</param>
/// <param name="Remedy">A sentence with a remedy that needs no new version; null if there is none.</param>
internal sealed record ShapeChange(ShapeChangeKind Kind, string Text, string? Remedy = null)
{
    /// <summary>Gets a value indicating whether the change concerns the stored name of an enum member or a derived type.</summary>
    public bool IsOfMember { get; init; }
}
