namespace AspireRedis.Coordination;

/// <summary>Marks a record type of this library. Redis stores only the given name, so the class can be renamed or moved.</summary>
/// <param name="name">The name in the keys of the records. It is a stored format, and must never change.</param>
[AttributeUsage(AttributeTargets.Class)]
internal sealed class LibraryRecordAttribute(string name) : Attribute
{
    public string Name => name;
}
