using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Removes the values of <see cref="OperatorPageOptions.HiddenFields"/> from events, and searches what remains.
/// </summary>
internal sealed class FieldMask(ISet<string> names, ErrorMask errors)
{
    public const string Hidden = "[hidden]";

    // Replaces a secret while an error is redacted. Hidden itself is unsuitable, because the next secret could match a
    // part of it.
    private const string Placeholder = "\uFFFF";

    // Replacing shorter values would garble error messages.
    private const int MinSecretLength = 3;

    // The page shows the result as text, so it needs no escaping for HTML.
    private static readonly JsonSerializerOptions s_unescapedJson = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <summary>
    /// Returns whether an event contains a text, or has a field with a value if the search is <c>name=value</c>. If an
    /// id is given, a field must also have this value.
    /// </summary>
    /// <remarks>Hidden values never match. Otherwise, a viewer could guess them character by character.</remarks>
    public bool Matches(StoredEvent stored, string? search, string? id = null)
    {
        if (id is not null && !Apply(stored).HasValue(id))
        {
            return false;
        }

        if (string.IsNullOrEmpty(search))
        {
            return true;
        }

        return Contains(stored, search) && Contains(Apply(stored), search);
    }

    /// <summary>Returns a copy of an event without the hidden values.</summary>
    public StoredEvent Apply(StoredEvent stored)
    {
        var secrets = new Secrets();
        var fields = new Dictionary<string, string>();
        foreach (var (name, value) in stored.Fields)
        {
            fields.Add(name, RedactField(name, value, secrets));
        }

        // Exceptions often quote the value that has caused them.
        return errors.Apply(stored with
        {
            Fields = fields,
            Error = RedactError(stored.Error, stored.IsPartial, secrets),
            StackTrace = RedactError(stored.StackTrace, stored.IsPartial, secrets),
        });
    }

    /// <summary>Removes the values of the hidden fields of records or events from a text.</summary>
    public string? Redact(string? text, params StoredEvent[] records)
    {
        var secrets = new Secrets();
        foreach (var (name, value) in records.SelectMany(record => record.Fields))
        {
            RedactField(name, value, secrets);
        }

        return RedactError(text, records.Any(record => record.IsPartial), secrets);
    }

    /// <summary>Returns whether an operator may replace or remove a field with this value.</summary>
    public bool MayEdit(string name, string value)
    {
        if (StreamFields.IsFixed(name) || names.Contains(name))
        {
            return false;
        }

        return RedactField(name, value, new Secrets()) == value;
    }

    private static bool Contains(StoredEvent stored, string search)
    {
        string?[] texts = [stored.Id, stored.EntryId, stored.Error, stored.TraceId, .. stored.Fields.Values];
        if (texts.Any(text => ContainsVisibleText(text, search)))
        {
            return true;
        }

        if (search.Split('=', 2) is not [var name, var value])
        {
            return false;
        }

        return stored.Fields.Concat(stored.JsonFields).Any(
            field => field.Value == value && field.Key.Equals(name, StringComparison.OrdinalIgnoreCase));
    }

    private static bool ContainsVisibleText(string? text, string search)
    {
        if (text is null)
        {
            return false;
        }

        return text.Split(Hidden).Any(part => part.Contains(search, StringComparison.OrdinalIgnoreCase));
    }

    private static IEnumerable<string> TextsOf(JsonNode? node) => node switch
    {
        JsonObject properties => properties.SelectMany(property => TextsOf(property.Value)),
        JsonArray items => items.SelectMany(TextsOf),
        _ => [node?.ToString() ?? ""],
    };

    private string? RedactError(string? text, bool isPartial, Secrets secrets)
    {
        if (text is null)
        {
            return null;
        }

        if (isPartial && names.Count > 0)
        {
            return "Open this large event to see its error.";
        }

        if (secrets.AreInBrokenJson)
        {
            return "This text is hidden, because it may quote a hidden field. That field is not valid JSON.";
        }

        var longestFirst = secrets
            .Where(secret => secret.Length >= MinSecretLength)
            .OrderByDescending(secret => secret.Length);
        foreach (var secret in longestFirst)
        {
            text = text.Replace(secret, Placeholder, StringComparison.OrdinalIgnoreCase);
        }

        return text.Replace(Placeholder, Hidden, StringComparison.Ordinal);
    }

    /// <summary>Returns the value of a field as the page shows it, and collects the hidden parts.</summary>
    private string RedactField(string name, string value, Secrets secrets)
    {
        var isHidden = names.Contains(name);
        try
        {
            var mayBeJson = value.AsSpan().TrimStart() is ['{' or '[', ..];
            if (names.Count > 0 && mayBeJson && JsonNode.Parse(value) is { } json)
            {
                if (isHidden)
                {
                    secrets.AddRange(TextsOf(json));
                    return Hidden;
                }

                var hasChanged = RedactJson(json, secrets);
                return hasChanged ? json.ToJsonString(s_unescapedJson) : value;
            }
        }
        catch (Exception e) when (e is JsonException or ArgumentException or InvalidOperationException)
        {
            // Broken JSON is a common reason for a dead letter, and can still contain a hidden property.
            isHidden |= names.Any(hidden => value.Contains(hidden, StringComparison.OrdinalIgnoreCase));
            secrets.AreInBrokenJson |= isHidden;
        }

        if (!isHidden)
        {
            return value;
        }

        secrets.Add(value);
        return Hidden;
    }

    /// <summary>Replaces the hidden properties at any depth. Returns true if there were any.</summary>
    private bool RedactJson(JsonNode? node, Secrets secrets)
    {
        var hasChanged = false;
        if (node is JsonArray items)
        {
            foreach (var item in items)
            {
                hasChanged |= RedactJson(item, secrets);
            }
        }

        if (node is JsonObject properties)
        {
            foreach (var (name, child) in properties.ToList())
            {
                if (names.Contains(name))
                {
                    secrets.AddRange(TextsOf(child));
                    properties[name] = Hidden;
                    hasChanged = true;
                }
                else
                {
                    hasChanged |= RedactJson(child, secrets);
                }
            }
        }

        return hasChanged;
    }

    /// <summary>The hidden values of one event.</summary>
    private sealed class Secrets : List<string>
    {
        /// <summary>
        /// Gets or sets a value indicating whether some values are unknown, because their JSON cannot be parsed.
        /// </summary>
        public bool AreInBrokenJson { get; set; }
    }
}
