namespace AspireRedis.Regions;

/// <summary>
/// The steps of a promotion, in order. If an instance dies after a step, the next agent or operator continues from
/// there.
/// </summary>
internal static class PromotionStep
{
    /// <summary>The witnesses have promised the region a new epoch.</summary>
    public const string Leased = "leased";

    /// <summary>The witnesses have recorded the region as active. After this step, the promotion is always completed.</summary>
    public const string Recorded = "recorded";

    /// <summary>The main replica has become the primary of the region, and stays one after a restart.</summary>
    public const string Promoted = "promoted";

    /// <summary>The new primary accepts writes.</summary>
    public const string Permitted = "permitted";

    /// <summary>The region's Sentinels monitor the new primary.</summary>
    public const string Monitored = "monitored";

    /// <summary>The other servers replicate from the new primary and can be promoted.</summary>
    public const string Followed = "followed";
}
