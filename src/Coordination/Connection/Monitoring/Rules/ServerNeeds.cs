namespace AspireRedis.Coordination;

/// <summary>The demands of one service on its servers.</summary>
internal sealed record ServerNeeds
{
    /// <summary>Gets the configured level of durability.</summary>
    public Durability Durability { get; init; } = Durability.Memory;

    /// <summary>Gets a value indicating whether the service has migrations or projections, which search for their keys.</summary>
    public bool ListsKeys { get; init; }

    /// <summary>Gets a value indicating whether the service accepts any eviction policy.</summary>
    public bool AllowEviction { get; init; }

    /// <summary>Gets the necessary commands that some vendors leave out, and some operators rename.</summary>
    public IReadOnlyList<string> Commands => ListsKeys ? ["EVAL", "EVALSHA", "XADD", "SCAN"] : ["EVAL", "EVALSHA", "XADD"];
}
