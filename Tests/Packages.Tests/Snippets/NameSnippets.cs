using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/names.md.</summary>
internal static class NameSnippets
{
    #region name
    [RedisName("seat")]
    public sealed record Seat(string Holder);
    #endregion
}
