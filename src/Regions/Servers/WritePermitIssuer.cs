using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Regions;

/// <summary>Grants a write permit by setting its keys on a primary.</summary>
/// <remarks>
/// The permit expires together with the region's lease. The clocks of this instance and the server may differ, so this class reads the
/// server's time and calculates an absolute expiry time. If a server freezes and runs the command late, the permit has therefore already
/// expired.
/// </remarks>
/// <param name="clock">The clock that measures the lease.</param>
/// <param name="recordExpiryAsync">Stores the expiry time; see <see cref="WitnessRecord.PermitExpiry"/>.</param>
internal sealed class WritePermitIssuer(TimeProvider clock, Func<long, CancellationToken, Task> recordExpiryAsync)
{
    // A server whose memory is full needs the permit too. Otherwise, no script could read or delete data.
    private const string Flags = "#!lua flags=allow-oom\n";

    private static readonly string s_grant = Flags + RedisScript.Read(typeof(WritePermitIssuer), "grant-permit");

    /// <summary>Throws the error with which a primary would reject a grant, for example because its disk is full.</summary>
    public static Task ProbeAsync(ServerState primary, CancellationToken cancellationToken)
        => primary.Link.ExecuteAsync(cancellationToken, "EVAL", Flags + "return 1", 1, WritePermit.Key);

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
        WritePermit successor,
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

    private static object[] Command(ServerState primary, WritePermit permit, string action, object argument)
    {
        string[] keys = [WritePermit.Key, WritePermit.LastKey, WritePermit.FormerKey, WritePermit.HandOverKey];
        return ["EVAL", s_grant, keys.Length, .. keys, permit, primary.RunId, action, argument];
    }

    private static void RequireCurrent(ServerState primary, WritePermit permit, RegionStamp stamp)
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
