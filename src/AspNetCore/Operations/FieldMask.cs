using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Removes the hidden values from events, and searches what remains.</summary>
internal sealed class FieldMask(ISet<string> names)
{
    public const string Hidden = "[hidden]";

    // Stands for a secret while an error is scrubbed. The text of Hidden would not do, because the next secret could match a part of it.
    private const string Mark = "\uFFFF";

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
        var secrets = new Secrets();
        var fields = stored.Fields.ToDictionary(field => field.Key, field => Apply(field.Key, field.Value, secrets));
        return stored with { Fields = fields, Error = Scrub(stored.Error), StackTrace = Scrub(stored.StackTrace) };

        // Exceptions often quote the value that has caused them.
        string? Scrub(string? text)
        {
            if (text is null)
            {
                return null;
            }
            if (stored.IsPartial && names.Count > 0)
            {
                return "Open this large event to see its error.";
            }
            if (secrets.AreInBrokenJson)
            {
                return "This text is hidden, because it may quote a hidden field. That field is not valid JSON.";
            }
            return secrets.Where(secret => secret.Length >= MinSecretLength).OrderByDescending(secret => secret.Length)
                .Aggregate(text, (rest, secret) => rest.Replace(secret, Mark, StringComparison.OrdinalIgnoreCase))
                .Replace(Mark, Hidden, StringComparison.Ordinal);
        }
    }

    /// <summary>Returns whether an operator may replace or remove a field with this value.</summary>
    public bool MayEdit(string name, string value)
        => !StreamFields.IsFixed(name) && !names.Contains(name) && Apply(name, value, []) == value;

    private static bool Contains(StoredEvent stored, string search)
    {
        var (name, value) = search.Split('=', 2) is [var left, var right] ? (left, right) : (null, null);
        return Has(stored.Id) || Has(stored.EntryId) || Has(stored.Error) || Has(stored.TraceId) || stored.Fields.Any(field
            => Has(field.Value) || (field.Value == value && field.Key.Equals(name, StringComparison.OrdinalIgnoreCase)));

        bool Has(string? text)
            => text?.Split(Hidden).Any(part => part.Contains(search, StringComparison.OrdinalIgnoreCase)) == true;
    }

    private static IEnumerable<string> TextsOf(JsonNode? node) => node switch
    {
        JsonObject properties => properties.SelectMany(property => TextsOf(property.Value)),
        JsonArray items => items.SelectMany(TextsOf),
        _ => [node?.ToString() ?? ""],
    };

    private string Apply(string name, string value, Secrets secrets)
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
            secrets.AreInBrokenJson |= isHidden;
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

    /// <summary>The hidden values of one event.</summary>
    private sealed class Secrets : List<string>
    {
        /// <summary>Gets or sets a value indicating whether some values are unknown, because their JSON cannot be parsed.</summary>
        public bool AreInBrokenJson { get; set; }
    }
}
