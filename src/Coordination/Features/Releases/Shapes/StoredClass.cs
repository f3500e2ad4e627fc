using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Specifies whether a class reads a stored value.</summary>
internal enum Legibility
{
    /// <summary>The value says nothing about this class, because it has another type or a newer version.</summary>
    Irrelevant,
    Whole,

    /// <summary>The value has properties that the class lacks.</summary>
    Partial,
    Failed,
}

/// <summary>The class with which this release reads or writes stored values. Only these members differ between the kinds.</summary>
internal abstract class StoredClass
{
    public abstract ValueName Name { get; }

    public abstract int Version { get; }

    /// <summary>Gets a value indicating whether the library has only found the class by its name, so that it may be unused.</summary>
    public bool IsGuessed { get; init; }

    /// <summary>Gets a value indicating whether the values are computed from a history, so that they need no upcast.</summary>
    public virtual bool IsComputed => false;

    public Type Type => JsonOf(Version)!.Type;

    /// <summary>Gets the call that declares the next version.</summary>
    public abstract string NextVersion { get; }

    /// <summary>Returns the contract that reads a version: that of the class, or of an upcast; null if there is none.</summary>
    public abstract JsonTypeInfo? JsonOf(int version);

    /// <summary>Returns the call that converts an earlier version.</summary>
    public abstract string UpcastFrom(int version);

    /// <summary>Returns false if this release is known never to meet a value of a version.</summary>
    public abstract Task<bool> MayMeetAsync(int version, CancellationToken cancellationToken);

    /// <summary>Reads a sample of the stored values.</summary>
    public abstract Task<List<Legibility>> SampleAsync(RecordSample sample, CancellationToken cancellationToken);

    public Fact ToFact(bool isWritten)
        => new ShapeFact(Name, Version, isWritten, ClassName.Of(Type), ShapeBuilder.Of(JsonOf(Version)!)).ToFact();
}
