using System.Globalization;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Specifies what a service stores. The names are a stored format.</summary>
internal enum StoredKind
{
    /// <summary>Records, including the states of histories and of other packages.</summary>
    Record,

    /// <summary>Events, including timers and the events of histories.</summary>
    Event,
    Signal,
}

/// <summary>Identifies stored values across releases.</summary>
/// <param name="Kind">The kind of the values.</param>
/// <param name="Name">The name of their class in Redis.</param>
/// <param name="Stream">The stream of an event, because events in different streams may have the same name.</param>
internal sealed record ValueName(StoredKind Kind, string Name, string Stream = "")
{
    /// <summary>Returns the text for messages, such as <c>the records 'seat'</c>.</summary>
    public override string ToString() => $"the {Kind.ToString().ToLowerInvariant()}s '{Name}'";
}

/// <summary>A shape that a release has written or read.</summary>
/// <param name="Name">The name of the values.</param>
/// <param name="Version">Their version.</param>
/// <param name="IsWritten">true if the release has stored such a value; false if it could read one.</param>
/// <param name="Class">The <see cref="ClassName"/>, by which later releases find a class that they do not declare.</param>
/// <param name="Shape">The shape.</param>
internal sealed record ShapeFact(ValueName Name, int Version, bool IsWritten, string Class, JsonShape Shape)
{
    /// <summary>Returns the name with which <c>Removed</c> retires the shapes of a version, such as <c>seat@v1</c>.</summary>
    public static string RemovalOf(string name, int version) => $"{name}{RecordType.VersionMark}{version}";

    /// <returns>null for another kind of fact, and for one that this version cannot read.</returns>
    public static ShapeFact? From(Fact fact)
    {
        // A name has no braces.
        if (fact.Kind is not (Fact.Written or Fact.Read) || fact.Name.Split('{', 3) is not [var kindText, var name, var stream])
        {
            return null;
        }

        if (!Enum.TryParse<StoredKind>(kindText, out var kind) || !int.TryParse(fact.Value, CultureInfo.InvariantCulture, out var version))
        {
            return null;
        }

        try
        {
            var content = JsonSerializer.Deserialize(fact.Stream, ShapeJson.Default.Content)!;
            return new ShapeFact(new ValueName(kind, name, stream), version, fact.Kind == Fact.Written, content.Class, content.Shape);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    public Fact ToFact()
    {
        var content = JsonSerializer.Serialize(new Content(Class, Shape), ShapeJson.Default.Content);
        var version = Version.ToString(CultureInfo.InvariantCulture);
        return new Fact(IsWritten ? Fact.Written : Fact.Read, string.Join('{', Name.Kind, Name.Name, Name.Stream), version, content);
    }

    internal sealed record Content(string Class, JsonShape Shape);
}
