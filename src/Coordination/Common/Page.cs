using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>A part of a long list.</summary>
/// <typeparam name="T">The type of the items.</typeparam>
/// <param name="Items">The items.</param>
/// <param name="Next">The cursor for the next page; null on the last page.</param>
public sealed record Page<T>(IReadOnlyList<T> Items, string? Next)
{
    /// <summary>Gets the ids of the records that <c>SkipUnreadable</c> has left out of this page. The log has the reasons.</summary>
    [JsonIgnore]
    public IReadOnlyList<string> UnreadableIds { get; init; } = [];
}
