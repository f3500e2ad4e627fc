using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Converts the baggage of a span to the W3C format (https://www.w3.org/TR/baggage), and back.</summary>
internal static class TraceBaggage
{
    /// <summary>The name of the field. An event can have a property with the standard name, <c>baggage</c>.</summary>
    public const string Field = "trace_baggage";

    // Each later event of the trace stores the baggage again.
    private const int MaxLength = 512;

    private static readonly DistributedContextPropagator s_w3c = DistributedContextPropagator.CreateW3CPropagator();

    /// <summary>Returns the items that have one of the keys and fit into the limit; an empty text if there are none.</summary>
    public static string Format(Activity span, ICollection<string> keys)
    {
        var text = "";
        foreach (var (key, value) in span.Baggage.Where(item => keys.Contains(item.Key)).DistinctBy(item => item.Key))
        {
            var separator = text.Length == 0 ? "" : ",";
            var item = $"{separator}{Uri.EscapeDataString(key)}={Uri.EscapeDataString(value ?? "")}";
            if (text.Length + item.Length <= MaxLength)
            {
                text += item;
            }
        }

        return text;
    }

    /// <summary>Adds stored baggage to a span. Ignores a text that is too long, which only another program can have written.</summary>
    public static void Restore(Activity? span, string? text)
    {
        if (span is null || text is not { Length: <= MaxLength })
        {
            return;
        }

        foreach (var (key, value) in s_w3c.ExtractBaggage(text, ReadField) ?? [])
        {
            span.AddBaggage(Uri.UnescapeDataString(key), value);
        }

        static void ReadField(object? carrier, string name, out string? value, out IEnumerable<string>? values)
        {
            value = (string?)carrier;
            values = null;
        }
    }

    public static void Copy(Activity? from, Activity? to)
    {
        foreach (var (key, value) in from?.Baggage.Reverse() ?? [])
        {
            to?.AddBaggage(key, value);
        }
    }
}
