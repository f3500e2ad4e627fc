using System.Text.Json.Nodes;

namespace AspireRedis.Coordination;

/// <summary>Detects that entries have more data than the classes of their events could take.</summary>
internal sealed class UnknownFields
{
    /// <summary>Gets a sentence about the first property that a class has ignored; null if there was none.</summary>
    public string? First { get; private set; }

    /// <summary>Notes a field that is neither metadata nor a property.</summary>
    public void AddField(ReadOnlySpan<char> name) => First ??= $"This code does not know its field '{name}'.";

    /// <summary>Notes a property that a copy lacks.</summary>
    /// <param name="stored">The JSON of the event.</param>
    /// <param name="copy">The same JSON after this code has read it and written it again.</param>
    /// <exception cref="StreamDecodeException">The copy has changed a value of the event.</exception>
    public void Examine(ReadOnlySpan<byte> stored, ReadOnlySpan<byte> copy)
    {
        if (stored.SequenceEqual(copy))
        {
            return;
        }

        // The order may differ, and a new property may have got its default.
        var storedJson = JsonNode.Parse(stored);
        var copiedJson = JsonNode.Parse(copy);
        if (JsonComparison.FindLoss(storedJson, copiedJson) is not { } loss)
        {
            return;
        }

        if (JsonComparison.FindChange(storedJson, copiedJson) is { } change)
        {
            throw new StreamDecodeException($"{change} Upgrade this instance, or add an Upcast.");
        }

        First ??= loss;
    }
}
