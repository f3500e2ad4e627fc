using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>Ids of stream entries: <c>MILLISECONDS-SEQUENCE</c>.</summary>
internal static class StreamEntryId
{
    /// <summary>Returns whether <paramref name="text"/> is an entry id.</summary>
    public static bool IsValid(string? text) => TryParse(text, out _, out _);

    /// <summary>Checks the ids that limit an operator's action. Null means no limit.</summary>
    /// <exception cref="ArgumentException">There is not one entry id for each partition.</exception>
    public static void CheckLimits(string[]? until, int partitions)
    {
        if (until is not null && (until.Length != partitions || !until.All(IsValid)))
        {
            throw new ArgumentException("The 'until' must have an entry id for each partition.", nameof(until));
        }
    }

    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    internal static (ulong Ms, ulong Sequence) Parse(string entryId)
    {
        ArgumentNullException.ThrowIfNull(entryId);
        if (!TryParse(entryId, out var ms, out var sequence))
        {
            throw new ArgumentException(
                $"'{entryId}' is not an entry id of the form MILLISECONDS-SEQUENCE.", nameof(entryId));
        }

        return (ms, sequence);
    }

    /// <summary>Returns the id without leading zeros.</summary>
    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    internal static string Normalise(string entryId)
    {
        var (ms, sequence) = Parse(entryId);
        return string.Create(CultureInfo.InvariantCulture, $"{ms}-{sequence}");
    }

    internal static bool TryParse(string? text, out ulong ms, out ulong sequence)
    {
        ms = 0;
        sequence = 0;
        var dash = text?.IndexOf('-', StringComparison.Ordinal) ?? -1;
        return dash > 0
            && ulong.TryParse(text.AsSpan(0, dash), NumberStyles.None, CultureInfo.InvariantCulture, out ms)
            && ulong.TryParse(text.AsSpan(dash + 1), NumberStyles.None, CultureInfo.InvariantCulture, out sequence);
    }
}
