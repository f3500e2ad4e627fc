namespace AspireRedis.Coordination;

/// <summary>Identifies where Redis stores the mark that an event is handled.</summary>
/// <remarks>
/// A mark is a key while its event is unfinished. The acknowledgement moves it into one of two sets, where it needs a fifth
/// of the memory; see <c>archive-marks.lua</c>. A mark in such a set has the value <see cref="Archived"/>.
/// </remarks>
/// <param name="Family">The prefix that all marks of a group share in one stream and partition.</param>
/// <param name="Hash">The hash of the event.</param>
internal sealed record MarkKey(string Family, string Hash)
{
    /// <summary>Gets the value of an archived mark. <c>commit.lua</c> knows its version too.</summary>
    public static StoredValue Archived { get; } = new("archived", "handled"u8.ToArray());

    public string Key { get; } = $"{Family}:{Hash}";

    /// <summary>Gets the keys of the two sets.</summary>
    public string[] Archives => [$"{Family}:even", $"{Family}:odd"];
}
