using System.Collections.Concurrent;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Returns a recent state of a group; null if it does not exist.</summary>
internal delegate Task<ConsumerGroupStatus?> GroupSampler(EventStream stream, string group, CancellationToken cancellationToken);

/// <summary>Finds work in the groups that this service once ran, and that no service runs now. Safe for concurrent use.</summary>
internal sealed class StrandedGroups(
    string service,
    IReadOnlyList<KnownGroup> ownGroups,
    IGroupDirectory directory,
    EventTypes events,
    GroupSampler sampleAsync,
    TimeProvider clock,
    ILogger logger)
{
    // A group is idle for a moment while it moves to another service, or while that service restarts.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromMinutes(1);

    private readonly ConcurrentDictionary<KnownGroup, long> _idleSince = new();
    private readonly ConcurrentDictionary<KnownGroup, ConsumerGroupStatus> _former = new();
    private readonly ConcurrentDictionary<KnownGroup, Finding> _problems = new();
    private readonly ConcurrentDictionary<KnownGroup, ConsumerGroupStatus> _unhandled = new();
    private readonly ConcurrentDictionary<string, bool> _deniedStreams = new(StringComparer.Ordinal);

    /// <summary>Gets a finding for each group with stranded work.</summary>
    public IEnumerable<Finding> Findings => _problems.Values;

    /// <summary>Gets the groups whose stream has dead letters, although no service handles it any more.</summary>
    public IEnumerable<ConsumerGroupStatus> Unhandled => _unhandled.Values;

    /// <summary>Gets the groups of earlier releases that still exist, and that no other service runs.</summary>
    /// <remarks>They need no grace period. Otherwise, their dead letters would vanish from the page after each such release.</remarks>
    public IEnumerable<KnownGroup> Former => _former.Keys;

    /// <summary>Gets those of the <see cref="Former"/> groups that no instance runs.</summary>
    public IEnumerable<KnownGroup> Idle => Former.Where(_idleSince.ContainsKey);

    /// <summary>Gets the streams with stranded work, or with the dead letters of a former group.</summary>
    public IEnumerable<StreamReport> Streams => _former
        .Where(former => former.Value.DeadLetters > 0 || _problems.ContainsKey(former.Key))
        .Select(former => former.Key.Stream);

    public async Task UpdateAsync(ActiveGroups active, CancellationToken cancellationToken)
    {
        var known = await directory.ListKnownAsync(service, cancellationToken).ConfigureAwait(false);

        // This is repeated, because a failover can lose the list.
        foreach (var group in ownGroups.Except(known))
        {
            await directory.RememberAsync(service, group, cancellationToken).ConfigureAwait(false);
        }

        var ofOthers = active.Groups.Where(group => group.Service != service).Select(group => group.Group);
        var own = ownGroups.Select(group => group.ToRegistration());
        var former = known.ExceptBy(own.Concat(ofOthers), group => group.ToRegistration()).ToList();
        foreach (var group in _idleSince.Keys.Union(_former.Keys).Except(former))
        {
            Reset(group);
        }

        // The checks run concurrently, so that an unavailable shard affects no other stream.
        await Task.WhenAll(former.Select(group => CheckAsync(group, active, cancellationToken))).ConfigureAwait(false);
    }

    public void Clear()
    {
        _idleSince.Clear();
        _former.Clear();
        _problems.Clear();
        _unhandled.Clear();
    }

    private async Task CheckAsync(KnownGroup group, ActiveGroups active, CancellationToken cancellationToken)
    {
        var stream = events.AddFormerStream(group.Stream.ToStream());
        var isRetired = MeasureIdleTime(group, active) >= s_gracePeriod && active.IsComplete;
        ConsumerGroupStatus? status;
        try
        {
            status = await sampleAsync(stream, group.Group, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (PermissionDenied.Is(e))
        {
            Withdraw(group);
            if (isRetired)
            {
                LogDenialOnce(group);
            }

            return;
        }

        if (status is null or { IsExternal: true })
        {
            Withdraw(group);
            if (isRetired)
            {
                await directory.ForgetAsync(service, group, cancellationToken).ConfigureAwait(false);
            }

            return;
        }

        _former[group] = status;
        if (isRetired)
        {
            UpdateFindings(group, status, active);
        }
    }

    private TimeSpan MeasureIdleTime(KnownGroup group, ActiveGroups active)
    {
        if (!active.Groups.Any(running => running.Group == group.ToRegistration()))
        {
            return clock.GetElapsedTime(_idleSince.GetOrAdd(group, clock.GetTimestamp()));
        }

        _idleSince.TryRemove(group, out _);
        _problems.TryRemove(group, out _);
        _unhandled.TryRemove(group, out _);
        return TimeSpan.Zero;
    }

    private void UpdateFindings(KnownGroup group, ConsumerGroupStatus status, ActiveGroups active)
    {
        UpdateDeadLetters(group, status, active);
        if (GroupFindings.OfRetired(status) is not { } finding)
        {
            _problems.TryRemove(group, out _);
            return;
        }

        if (!_problems.ContainsKey(group))
        {
            logger.LogWarning("{Problem}", finding.ToString());
        }

        _problems[group] = finding;
    }

    private void UpdateDeadLetters(KnownGroup group, ConsumerGroupStatus status, ActiveGroups active)
    {
        // A service that handles the stream reports its dead letters itself.
        if (status.DeadLetters == 0 || active.Groups.Any(running => running.Group.Stream == status.Stream))
        {
            _unhandled.TryRemove(group, out _);
            return;
        }

        _unhandled[group] = status;
    }

    private void Reset(KnownGroup group)
    {
        _idleSince.TryRemove(group, out _);
        Withdraw(group);
    }

    private void Withdraw(KnownGroup group)
    {
        _former.TryRemove(group, out _);
        _problems.TryRemove(group, out _);
        _unhandled.TryRemove(group, out _);
    }

    private void LogDenialOnce(KnownGroup group)
    {
        if (!_deniedStreams.TryAdd(group.Stream.Name, true))
        {
            return;
        }

        logger.LogWarning(
            "This service once ran the group '{Group}' of {Stream}, but its Redis user may no longer read that stream. "
            + "Work that is left there cannot be reported. Keep the rule Handles for this group until you have deleted the group.",
            group.Group,
            group.Stream.Name);
    }
}
