using System.Diagnostics;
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

    private static readonly string s_handOverCheck = RedisScript.Read(typeof(RegionGuard), "refuse-while-handed-over");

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
            .Replace("@LENGTH@", (region.Length + 1).ToString(System.Globalization.CultureInfo.InvariantCulture), StringComparison.Ordinal);
    }

    public event Action<bool, EndPoint?> Switched
    {
        add => _monitor.Switched += value;
        remove => _monitor.Switched -= value;
    }

    public string Region { get; }

    public string OwnerTag { get; }

    public bool IsStandby => _monitor.Current is { IsReached: true, IsActive: false };

    // The permit check comes first. Scripts that grant a lease also have two directives, which are replaced with further checks.
    public string AddCheck(string script)
        => RedisScript.Prepend(_check, script.Replace(HandOverDirective, s_handOverCheck, StringComparison.Ordinal)
            .Replace(OtherRegionDirective, _freeLeaseOfOther, StringComparison.Ordinal));

    public bool IsHandingOver(RedisServerException exception) => exception.HasCode("HANDOVER");

    public IStandbyAcknowledger? CreateAcknowledger(RedisPrimary primary, TimeSpan timeout)
        => _monitor.Other is { } standby ? new StandbyAcknowledger(primary, standby, timeout) : null;

    // Completes synchronously if the region is active, or if its state is only a few milliseconds old.
    public ValueTask<long> EnterAsync(CancellationToken cancellationToken)
        => _monitor.Current is { IsReached: true, IsActive: true } state ? new ValueTask<long>(Enter(state))
            : LookAndEnterAsync(cancellationToken);

    public ValueTask ConfirmAsync(long epoch, CancellationToken cancellationToken)
        => IsConfirmed(epoch) ? default : new ValueTask(LookAndConfirmAsync(epoch, cancellationToken));

    public RegionNotActiveException? Translate(Exception exception)
    {
        if (!exception.HasCode(RegionNotActiveException.ErrorCode))
        {
            return null;
        }
        var said = RegionPermit.Parse(exception.Message[RegionNotActiveException.ErrorCode.Length..].Trim());
        // A server that was unavailable may report an outdated epoch.
        return said is { } active && active.Epoch >= (_monitor.Current?.Epoch ?? 0) ? Refuse(active.Region, active.Epoch, exception)
            : Refuse(_monitor.Current?.ActiveRegion, _monitor.Current?.Epoch ?? 0, exception);
    }

    public Task WaitUntilActiveAsync(CancellationToken cancellationToken) => _monitor.WaitUntilActiveAsync(cancellationToken);

    private bool IsConfirmed(long epoch)
        => _monitor.Current is { IsActive: true } state && state.Epoch == epoch && Stopwatch.GetTimestamp() < state.ActiveUntil;

    private async Task LookAndConfirmAsync(long epoch, CancellationToken cancellationToken)
    {
        await _monitor.LookAsync(cancellationToken).ConfigureAwait(false);
        if (!IsConfirmed(epoch))
        {
            RegionMetrics.Rejected.Add(1, RegionMetrics.Of(Region));
            throw new RedisOutcomeUnknownException(new RegionNotActiveException(Region, _monitor.Current?.ActiveRegion,
                _monitor.Current?.Epoch ?? 0));
        }
    }

    private async ValueTask<long> LookAndEnterAsync(CancellationToken cancellationToken)
    {
        // If no server responds, a failover may be in progress. The command can continue, because the server checks the permit again.
        return Enter(_monitor.Current is { IsReached: true } ? (await _monitor.CurrentForWriteAsync(cancellationToken)
            .ConfigureAwait(false))!
            : await _monitor.LookAsync(cancellationToken).ConfigureAwait(false));
    }

    private long Enter(RegionState state)
        => state is { IsReached: true, IsActive: false, ActiveRegion: { } active } && active != Region
            ? throw Refuse(active, state.Epoch, null) : state.Epoch;

    private RegionNotActiveException Refuse(string? active, long epoch, Exception? why)
    {
        RegionMetrics.Rejected.Add(1, RegionMetrics.Of(Region));
        return new RegionNotActiveException(Region, active, epoch, why);
    }
}
