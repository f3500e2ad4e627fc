using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Regions;

/// <summary>
/// A write permit: the region that may accept writes, and its epoch. Servers store it as text, such as <c>eu 1764406800000000</c>.
/// </summary>
internal readonly record struct RegionPermit(string Region, long Epoch)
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

    /// <summary>
    /// The key that exists while the data is only a part of a backup. A server with this key gets no permit. The key
    /// does not expire, so a restore that fails keeps the region closed. The value identifies the restore.
    /// </summary>
    public const string RestoringKey = "redis:region:restoring";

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
/// <param name="clock">The clock that measures the lease.</param>
/// <param name="recordExpiryAsync">Stores the expiry time; see <see cref="WitnessRecord.PermitExpiry"/>.</param>
internal sealed class PermitWriter(TimeProvider clock, Func<long, CancellationToken, Task> recordExpiryAsync)
{
    // A server whose memory is full needs the permit too. Otherwise, no script could read or delete data.
    private const string Flags = "#!lua flags=allow-oom\n";

    private static readonly string s_grant = Flags + RedisScript.Read(typeof(PermitWriter), "grant-permit");

    /// <summary>Throws the error with which a primary would reject a grant, for example because its disk is full.</summary>
    public static Task ProbeAsync(ServerState primary, CancellationToken cancellationToken)
        => primary.Link.ExecuteAsync(cancellationToken, "EVAL", Flags + "return 1", 1, RegionPermit.Key);

    /// <summary>Grants the permit, unless the server has restarted since the caller read its state.</summary>
    /// <exception cref="RegionException">The server already has a permit with a higher epoch.</exception>
    public async Task GrantAsync(ServerState primary, RegionLease lease, CancellationToken cancellationToken)
    {
        var time = await primary.Link.ReadArrayAsync(cancellationToken, "TIME").ConfigureAwait(false);
        // The server's reply is slightly old, so the permit may expire too early, but never too late.
        var remaining = clock.GetElapsedTime(clock.GetTimestamp(), lease.ValidUntil);
        var serverNow = (ParseNumber(time[0]) * 1000) + (ParseNumber(time[1]) / 1000);
        var expiresAt = serverNow + (long)remaining.TotalMilliseconds;
        await recordExpiryAsync(expiresAt, cancellationToken).ConfigureAwait(false);
        var grant = Command(primary, lease.Permit, "until", expiresAt);

        // In one pipeline, the grant runs before the writes that an undone switch has paused.
        object[][] commands = primary.Stamp.IsClosed ? [["CLIENT", "UNPAUSE"], grant] : [grant];
        var replies = await primary.Link.PipelineAsync(cancellationToken, commands).ConfigureAwait(false);
        RequireCurrent(primary, lease.Permit, RegionStamp.Parse(replies[^1] as string));
    }

    /// <summary>Ends the writes of the primary's epoch for good, pauses its clients, and returns the last stamp.</summary>
    /// <exception cref="RegionException">The server already has a permit with a higher epoch.</exception>
    public static async Task<RegionStamp> CloseAsync(
        ServerState primary,
        RegionPermit successor,
        TimeSpan pause,
        CancellationToken cancellationToken)
    {
        var replies = await primary.Link.PipelineAsync(
            cancellationToken,
            Command(primary, primary.Stamp.Permit, "close", successor),
            ["CLIENT", "PAUSE", (long)pause.TotalMilliseconds, "WRITE"]).ConfigureAwait(false);
        var closed = RegionStamp.Parse(replies[0] as string);
        RequireCurrent(primary, primary.Stamp.Permit, closed);
        return closed;
    }

    private static object[] Command(ServerState primary, RegionPermit permit, string action, object argument)
    {
        string[] keys =
        [
            RegionPermit.Key, RegionPermit.LastKey, RegionPermit.FormerKey, RegionPermit.HandOverKey,
            RegionPermit.RestoringKey,
        ];
        return ["EVAL", s_grant, keys.Length, .. keys, permit, primary.RunId, action, argument];
    }

    private static void RequireCurrent(ServerState primary, RegionPermit permit, RegionStamp stamp)
    {
        if (stamp.Epoch > permit.Epoch)
        {
            throw new RegionException(
                $"{primary.Link.Name} already has the write permit '{stamp.Permit}', which is newer than '{permit}'.",
                isChanged: true);
        }
    }

    private static long ParseNumber(object? text) => long.Parse((string)text!, CultureInfo.InvariantCulture);
}
