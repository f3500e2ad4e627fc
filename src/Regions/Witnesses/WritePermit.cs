using System.Globalization;

namespace AspireRedis.Regions;

/// <summary>
/// A write permit: the region that may accept writes, and its epoch. Servers store it as text, such as <c>eu 1764406800000000</c>.
/// </summary>
internal readonly record struct WritePermit(string Region, long Epoch)
{
    /// <summary>The key of the current permit. The key needs no hash tag, because a Sentinel deployment has no hash slots.</summary>
    public const string Key = "redis:region";

    /// <summary>The key of the latest <see cref="RegionStamp"/>, which starts with its permit. This key does not expire.</summary>
    public const string LastKey = "redis:region:last";

    /// <summary>The key of the previously active region's last stamp that was replicated to this region.</summary>
    public const string FormerKey = "redis:region:former";

    /// <summary>
    /// The key of a permit that is being handed over to the other region. While this key exists, the agent does not renew the permit.
    /// </summary>
    public const string HandOverKey = "redis:region:hand-over";

    /// <summary>
    /// The key that prevents new leases shortly before a planned switch pauses writes. Holders can still release their leases. The value is
    /// the permit that is being handed over.
    /// </summary>
    public const string LastReleasesKey = "redis:region:last-releases";

    /// <summary>
    /// The key that stores the active region's name in a region that does not replicate from the active one. After an outage, the region's
    /// agent reads the name from the witnesses and stores it here.
    /// </summary>
    public const string ActiveKey = "redis:region:active";

    /// <summary>Parses a permit. Returns null if the text has another format.</summary>
    public static WritePermit? Parse(string? text)
    {
        if (text?.Split(' ') is [{ Length: > 0 } region, var number, ..]
            && long.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var epoch))
        {
            return new WritePermit(region, epoch);
        }

        return null;
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Region} {Epoch}");
}
