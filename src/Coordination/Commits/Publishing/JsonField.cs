using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Writes and examines the field <see cref="StreamFields.Json"/>.</summary>
internal static class JsonField
{
    // A reader that lacks the hierarchy cannot know what its discriminator is called. This beginning tells it that the first
    // property is one. It is a stored format, and uses white space because each parser and each earlier release ignores that.
    private const string DiscriminatorMark = "{\t";

    /// <param name="properties">At least one property.</param>
    /// <param name="discriminator">The name of the property with which the event's hierarchy identifies a derived class.</param>
    public static string Format(List<JsonProperty> properties, string discriminator)
    {
        var needsMark = discriminator != StoredJson.Discriminator && properties[0].NameEquals(discriminator);
        var start = needsMark ? DiscriminatorMark : "{";
        return $"{start}{string.Join(',', properties)}}}";
    }

    /// <summary>Returns the name of the property that identifies a derived class, if the field has one.</summary>
    public static string DiscriminatorIn(string? text)
    {
        var isMarked = text?.StartsWith(DiscriminatorMark, StringComparison.Ordinal) == true;
        return isMarked && PropertiesIn(text) is [var first, ..] ? first.Key : StoredJson.Discriminator;
    }

    /// <summary>Returns the properties that are not null, as text; none if the field is missing or invalid.</summary>
    public static List<KeyValuePair<string, string>> PropertiesIn(string? text)
    {
        if (text is null)
        {
            return [];
        }

        try
        {
            var properties = JsonElement.Parse(text).EnumerateObject().Where(property => property.Value.ValueKind != JsonValueKind.Null);
            return [.. properties.Select(property => KeyValuePair.Create(property.Name, TextOf(property.Value)))];
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or ArgumentException)
        {
            return [];
        }
    }

    private static string TextOf(JsonElement value) => value.ValueKind == JsonValueKind.String ? value.GetString()! : value.GetRawText();
}
