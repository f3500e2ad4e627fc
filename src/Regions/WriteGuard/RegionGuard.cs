using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Text;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Allows writes only in the active region. The server checks the write permit at the start of every script, in <c>check-permit.lua</c>. If
/// the server freezes during a script, the permit can expire unnoticed. A reply therefore counts only if the client knows that the permit
/// is still valid. Safe for concurrent use.
/// </summary>
internal sealed class RegionGuard : IWriteGuard
{
    private const string HandOverDirective = "--@unless-region-is-handed-over\n";
    private const string OtherRegionDirective = "--@free-lease-of-other-region\n";

    private static readonly string s_handOverCheck =
        RedisScript.Read(typeof(RegionGuard), "refuse-while-handed-over");

    private readonly RegionMonitor _monitor;
    private readonly string _check;
    private readonly string _freeLeaseOfOther;

    public RegionGuard(RegionMonitor monitor, string region)
    {
        _monitor = monitor;
        Region = region;
        OwnerTag = Convert.ToHexStringLower(Encoding.UTF8.GetBytes(region));
        _freeLeaseOfOther = RedisScript.Read(typeof(RegionGuard), "free-lease-of-other-region")
            .Replace("@REGION@", OwnerTag, StringComparison.Ordinal);
        _check = RedisScript.Read(typeof(RegionGuard), "check-permit")
            .Replace("@REGION@", region, StringComparison.Ordinal)
            .Replace("@LENGTH@", (region.Length + 1).ToString(CultureInfo.InvariantCulture), StringComparison.Ordinal);
    }

    public event Action<bool, EndPoint?> Switched
    {
        add => _monitor.Switched += value;
        remove => _monitor.Switched -= value;
    }

    public string Region { get; }

    public string OwnerTag { get; }

    public bool IsStandby => _monitor.Current is { IsReached: true, IsActive: false };

    public StandbyRole? Standby => _monitor.Current is { IsStandby: true } state ? new(Region, state.ActiveRegion!) : null;

    public bool IsSettled => _monitor.IsSettled;

    // The permit check comes first. Scripts that grant a lease also have two directives, which are replaced with further checks.
    public string AddCheck(string script)
    {
        var expanded = script
            .Replace(HandOverDirective, s_handOverCheck, StringComparison.Ordinal)
            .Replace(OtherRegionDirective, _freeLeaseOfOther, StringComparison.Ordinal);
        return RedisScript.Prepend(_check, expanded);
    }

    public bool IsHandingOver(RedisServerException exception) => exception.HasCode("HANDOVER");

    public bool IsInOtherRegion(EndPoint server) => _monitor.Other?.HasServer(server) == true;

    public IStandbyAcknowledger? CreateAcknowledger(RedisPrimary primary, TimeSpan timeout)
        => _monitor.Other is { } standby ? new StandbyAcknowledger(primary, standby, timeout) : null;

    // Completes synchronously if the region is active, or if its state is only a few milliseconds old.
    public async ValueTask<long> EnterAsync(CancellationToken cancellationToken)
    {
        var state = _monitor.Current is { IsReached: true }
            ? (await _monitor.CurrentForWriteAsync(cancellationToken).ConfigureAwait(false))!
            : await _monitor.RefreshAsync(cancellationToken).ConfigureAwait(false);

        // If no server responds, a failover may be in progress. The command can continue, because the server checks the permit again.
        if (state.IsStandby)
        {
            throw new RegionNotActiveException(Region, state.ActiveRegion, state.Epoch);
        }

        return state.Epoch;
    }

    public async ValueTask ConfirmAsync(long epoch, CancellationToken cancellationToken)
    {
        if (IsConfirmed(epoch))
        {
            return;
        }

        var state = await _monitor.RefreshAsync(cancellationToken).ConfigureAwait(false);
        if (!IsConfirmed(epoch))
        {
            throw new RedisOutcomeUnknownException(new RegionNotActiveException(Region, state.ActiveRegion, state.Epoch));
        }
    }

    public RegionNotActiveException? Translate(Exception exception)
    {
        if (!exception.HasCode(RegionNotActiveException.ErrorCode))
        {
            return null;
        }

        var reported = WritePermit.Parse(exception.Message[RegionNotActiveException.ErrorCode.Length..].Trim());
        var known = _monitor.Current;
        var knownEpoch = known?.Epoch ?? 0;

        // A server that was unavailable may report an outdated epoch.
        if (reported is { } active && active.Epoch >= knownEpoch)
        {
            return new RegionNotActiveException(Region, active.Region, active.Epoch, exception);
        }

        return new RegionNotActiveException(Region, known?.ActiveRegion, knownEpoch, exception);
    }

    public Task WaitUntilActiveAsync(CancellationToken cancellationToken)
        => _monitor.WaitUntilActiveAsync(cancellationToken);

    // A new epoch, as after a failover, does not affect the write unless the other region was active in between.
    private bool IsConfirmed(long epoch)
        => _monitor.Current is { IsActive: true } state
            && (state.Epoch == epoch || state.FormerEpoch < epoch)
            && Stopwatch.GetTimestamp() < state.ActiveUntil;
}
