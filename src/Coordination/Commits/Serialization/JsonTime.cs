using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>Recognizes times in JSON. A local time has another text in each time zone, but the same instant.</summary>
internal static class JsonTime
{
    private static readonly string[] s_formats = ["yyyy-MM-dd'T'HH:mm:ss.FFFFFFFzzz", "yyyy-MM-dd'T'HH:mm:ss.FFFFFFF'Z'"];

    /// <summary>Returns null unless the value is a time with an offset, or in UTC.</summary>
    public static DateTimeOffset? InstantOf(JsonNode? node)
        => node is JsonValue && node.GetValueKind() == JsonValueKind.String ? InstantOf(node.ToString()) : null;

    /// <inheritdoc cref="InstantOf(JsonNode)"/>
    public static DateTimeOffset? InstantOf(string text)
    {
        var culture = CultureInfo.InvariantCulture;
        return DateTimeOffset.TryParseExact(text, s_formats, culture, DateTimeStyles.AssumeUniversal, out var time) ? time : null;
    }
}
