using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Coordination;

namespace AspireRedis.Client.Operations;

/// <summary>Removes the hidden values from events, and searches what remains.</summary>
internal sealed class FieldMask(ISet<string> names)
{
    public const string Hidden = "[hidden]";

    // Replacing shorter values would garble error messages.
    private const int MinSecretLength = 3;

    // The page shows the result as text, so it needs no escaping for HTML.
    private static readonly JsonSerializerOptions s_readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Returns whether an event contains a text, or has a field with a value if the search is <c>name=value</c>.</summary>
    /// <remarks>Hidden values never match. Otherwise, a viewer could guess them character by character.</remarks>
    public bool Matches(StoredEvent stored, string? search)
        => string.IsNullOrEmpty(search) || (Contains(stored, search) && Contains(Apply(stored), search));

    public StoredEvent Apply(StoredEvent stored)
    {
        List<string> secrets = [];
        var fields = stored.Fields.ToDictionary(field => field.Key, field => Apply(field.Key, field.Value, secrets));
        return stored with { Fields = fields, Error = Scrub(stored.Error), StackTrace = Scrub(stored.StackTrace) };

        // Exceptions often quote the value that has caused them.
        string? Scrub(string? text) => secrets.Where(secret => secret.Length >= MinSecretLength).OrderByDescending(secret => secret.Length)
            .Aggregate(text, (rest, secret) => rest?.Replace(secret, Hidden, StringComparison.OrdinalIgnoreCase));
    }

    /// <summary>Returns whether an operator may replace or remove a field with this value.</summary>
    public bool MayEdit(string name, string value)
        => !StreamFields.IsFixed(name) && !names.Contains(name) && Apply(name, value, []) == value;

    private static bool Contains(StoredEvent stored, string search)
    {
        var (name, value) = search.Split('=', 2) is [var left, var right] ? (left, right) : (null, null);
        return Has(stored.Id) || Has(stored.EntryId) || Has(stored.Error) || Has(stored.TraceId) || stored.Fields.Any(field
            => Has(field.Value) || (field.Value == value && field.Key.Equals(name, StringComparison.OrdinalIgnoreCase)));

        bool Has(string? text) => text?.Contains(search, StringComparison.OrdinalIgnoreCase) == true;
    }

    private static IEnumerable<string> TextsOf(JsonNode? node) => node switch
    {
        JsonObject properties => properties.SelectMany(property => TextsOf(property.Value)),
        JsonArray items => items.SelectMany(TextsOf),
        _ => [node?.ToString() ?? ""],
    };

    private string Apply(string name, string value, List<string> secrets)
    {
        var (isHidden, known) = (names.Contains(name), secrets.Count);
        try
        {
            if (names.Count > 0 && value.AsSpan().TrimStart() is ['{' or '[', ..] && JsonNode.Parse(value) is { } json)
            {
                secrets.AddRange(isHidden ? TextsOf(json) : []);
                Hide(json, secrets);
                return isHidden ? Hidden : secrets.Count == known ? value : json.ToJsonString(s_readable);
            }
        }
        catch (Exception e) when (e is JsonException or ArgumentException or InvalidOperationException)
        {
            // Broken JSON is a common reason for a dead letter, and can still contain a hidden property.
            isHidden |= names.Any(hidden => value.Contains(hidden, StringComparison.OrdinalIgnoreCase));
        }
        secrets.AddRange(isHidden ? [value] : []);
        return isHidden ? Hidden : value;
    }

    private void Hide(JsonNode? node, List<string> secrets)
    {
        foreach (var (name, child) in (node as JsonObject)?.ToList() ?? [])
        {
            if (names.Contains(name))
            {
                secrets.AddRange([.. TextsOf(child), ""]);
                node![name] = Hidden;
            }
            else
            {
                Hide(child, secrets);
            }
        }
        foreach (var item in node as JsonArray ?? [])
        {
            Hide(item, secrets);
        }
    }
}
