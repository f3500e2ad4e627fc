using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Describes all JSON values that a class can store. It has no names of classes, and its JSON is a stored format.</summary>
/// <param name="Types">The type of the class itself, followed by each type within it. They refer to each other by position.</param>
internal sealed record JsonShape(List<ShapeType> Types);

/// <summary>The JSON of one type in a <see cref="JsonShape"/>.</summary>
/// <param name="Kind">One of the constants, or the name of a type of the framework, such as <c>Int32</c>.</param>
internal sealed record ShapeType(string Kind)
{
    public const string Object = "object";
    public const string List = "list";
    public const string Set = "set";
    public const string Dictionary = "dictionary";
    public const string Enum = "enum";

    /// <summary>A converter of the application decides, or the type accepts any JSON. Only stored values show what it writes.</summary>
    public const string Converted = "converted";

    /// <summary>Gets the properties of an object; null if each value must be one of the <see cref="Cases"/>.</summary>
    public Dictionary<string, ShapeValue>? Properties { get; init; }

    /// <summary>Gets the derived types or the cases of a union, by their stored names.</summary>
    public Dictionary<string, ShapeValue>? Cases { get; init; }

    /// <summary>Gets the name of the property that identifies one of the <see cref="Cases"/>.</summary>
    public string? Discriminator { get; init; }

    /// <summary>Gets the stored text of each member of an enum. If that is a number, the value is the member's name.</summary>
    public Dictionary<string, string>? Members { get; init; }

    /// <summary>Gets the items of a list, a set or a dictionary.</summary>
    public ShapeValue? Item { get; init; }

    /// <summary>Gets the keys of a dictionary.</summary>
    public ShapeValue? Key { get; init; }
}

/// <summary>A place for a value in a <see cref="JsonShape"/>.</summary>
/// <param name="Type">The position of its type.</param>
/// <param name="IsNullable">true if the declaration allows null.</param>
/// <param name="HasDefault">true for a property that a stored value may lack.</param>
internal sealed record ShapeValue(int Type, bool IsNullable = false, bool HasDefault = false);

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(ShapeFact.Content))]
internal sealed partial class ShapeJson : JsonSerializerContext;
