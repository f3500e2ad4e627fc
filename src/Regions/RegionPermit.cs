using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>
/// A write permit: the region that may accept writes, and its epoch. Servers store it as text, such as <c>eu 1764406800000000</c>.
/// </summary>
internal readonly record struct RegionPermit(string Region, long Epoch)
{
    /// <summary>The key of the current permit. The key needs no hash tag, because a Sentinel deployment has no hash slots.</summary>
    public const string Key = "redis:region";

    /// <summary>
    /// The key of the latest permit, its expiry time in ms and the time of its grant in µs, such as
    /// <c>eu 1764406800000000 1764406805000 1764406800000123</c>. This key does not expire.
    /// </summary>
    public const string LastKey = "redis:region:last";

    /// <summary>The key of the previously active region's last permit that was replicated to this region.</summary>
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

    /// <summary>The key that records which diverged writes were replayed, so that they are not applied twice.</summary>
    public const string ReplayedKey = "redis:region:replayed";

    /// <summary>Parses a permit. Returns null if the text has another format.</summary>
    public static RegionPermit? Parse(string? text)
    {
        if (text?.Split(' ') is [{ Length: > 0 } region, var number, ..]
            && long.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var epoch))
        {
            return new RegionPermit(region, epoch);
        }

        return null;
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Region} {Epoch}");
}

/// <summary>Grants a write permit by setting its keys on a primary.</summary>
/// <remarks>
/// The permit expires together with the region's lease. The clocks of this process and the server may differ, so this class reads the
/// server's time and calculates an absolute expiry time. If a server freezes and runs the command late, the permit has therefore already
/// expired.
/// </remarks>
internal sealed class PermitWriter(TimeProvider clock)
{
    private static readonly string s_grant = RedisScript.Read(typeof(PermitWriter), "grant-permit");

    /// <summary>Grants the permit.</summary>
    /// <param name="primary">The primary.</param>
    /// <param name="permit">The region and its epoch.</param>
    /// <param name="validUntil">The time at which the lease expires, as a timestamp of this class's clock.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>Null if the permit was granted; otherwise, the permit with a higher epoch that the server already has.</returns>
    public async Task<RegionPermit?> GrantAsync(
        NodeLink primary,
        RegionPermit permit,
        long validUntil,
        CancellationToken cancellationToken)
    {
        var time = await primary.ExecuteAsync(cancellationToken, "TIME").ConfigureAwait(false);
        return await GrantAsync(primary, permit, validUntil, time, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Grants the permit if the caller already has the server's reply to <c>TIME</c>.</summary>
    public async Task<RegionPermit?> GrantAsync(
        NodeLink primary,
        RegionPermit permit,
        long validUntil,
        object? timeReply,
        CancellationToken cancellationToken)
    {
        var time = (object?[])timeReply!;
        // The server's reply is slightly old, so the permit may expire too early, but never too late.
        var remaining = clock.GetElapsedTime(clock.GetTimestamp(), validUntil);
        var serverNow = (ParseNumber(time[0]) * 1000) + (ParseNumber(time[1]) / 1000);
        var expiresAt = serverNow + (long)remaining.TotalMilliseconds;

        string[] keys = [RegionPermit.Key, RegionPermit.LastKey, RegionPermit.FormerKey, RegionPermit.HandOverKey];
        object[] command = ["EVAL", s_grant, keys.Length, .. keys, permit, permit.Epoch, expiresAt];
        var newer = await primary.ReadTextAsync(cancellationToken, command).ConfigureAwait(false);
        return RegionPermit.Parse(newer);
    }

    private static long ParseNumber(object? text) => long.Parse((string)text!, CultureInfo.InvariantCulture);
}
