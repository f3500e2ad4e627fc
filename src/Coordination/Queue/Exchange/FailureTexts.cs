using System.Text.Json;

namespace AspireRedis.Coordination.Queue;

/// <summary>Collects the distinct texts of the exceptions in one call of <c>exchange.lua</c>.</summary>
internal sealed class FailureTexts
{
    // A group stores no more than this number of each kind.
    private const int MaxTexts = 50;

    private readonly Dictionary<string, string> _full = [];
    private readonly Dictionary<string, string> _short = [];

    /// <summary>Writes the ids of an exception's texts.</summary>
    public void WriteReference(Utf8JsonWriter json, string name, Exception failure)
    {
        var text = FailureText.Of(failure);
        json.WriteStartObject(name);
        json.WriteString("full", Add(_full, text));
        json.WriteString("short", Add(_short, text.WithoutMessage(failure.GetType())));
        json.WriteEndObject();
    }

    public void WriteTexts(Utf8JsonWriter json)
    {
        json.WriteStartObject("texts");
        foreach (var (id, text) in _full.Concat(_short))
        {
            json.WriteString(id, text);
        }

        json.WriteEndObject();
    }

    private static string Add(Dictionary<string, string> texts, FailureText failure)
    {
        if (texts.Count < MaxTexts)
        {
            texts.TryAdd(failure.Id, failure.Text);
        }

        return failure.Id;
    }
}
