namespace AspireRedis.Coordination;

/// <summary>Identifies where Redis stores the mark that an event is handled. A transaction reads and writes it like a key, by its <see cref="Address"/>.</summary>
/// <remarks>
/// A mark is a key while its event is unfinished. The acknowledgement moves it into one of two sets, where it needs a fifth
/// of the memory; see <c>archive-marks.lua</c>. A mark in such a set has the value <see cref="Archived"/>.
/// </remarks>
/// <param name="Family">The prefix that all marks of a group share in one stream and partition.</param>
/// <param name="Hash">The hash of the event.</param>
internal readonly record struct MarkKey(string Family, string Hash)
{
    /// <summary>Gets the value of an archived mark. <c>commit.lua</c> knows its version too.</summary>
    public static StoredValue Archived { get; } = new("archived", "handled"u8.ToArray());

    public string Key { get; } = $"{Family}:{Hash}";

    /// <summary>Gets the keys of the two sets.</summary>
    public string[] Archives => [$"{Family}:even", $"{Family}:odd"];

    public string Address => $"\u0001{Key}";

    /// <summary>Returns the mark that has an address; null for any other key.</summary>
    public static MarkKey? Parse(string address)
    {
        if (!address.StartsWith('\u0001'))
        {
            return null;
        }

        var colon = address.LastIndexOf(':');
        return new MarkKey(address[1..colon], address[(colon + 1)..]);
    }
}
