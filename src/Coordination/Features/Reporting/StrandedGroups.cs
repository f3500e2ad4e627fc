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
    private readonly ConcurrentDictionary<KnownGroup, Finding> _problems = new();
    private readonly ConcurrentDictionary<KnownGroup, ConsumerGroupStatus> _unhandled = new();
    private readonly ConcurrentDictionary<string, bool> _deniedStreams = new(StringComparer.Ordinal);

    /// <summary>Gets a finding for each group with stranded work.</summary>
    public IEnumerable<Finding> Findings => _problems.Values;

    /// <summary>Gets the groups whose stream has dead letters, although no service handles it any more.</summary>
    public IEnumerable<ConsumerGroupStatus> Unhandled => _unhandled.Values;

    /// <summary>Gets the streams with stranded work or such dead letters.</summary>
    public IEnumerable<StreamReport> Streams => _problems.Keys.Union(_unhandled.Keys).Select(group => group.Stream);

    public async Task UpdateAsync(ActiveGroups active, CancellationToken cancellationToken)
    {
        var known = await directory.ListKnownAsync(service, cancellationToken).ConfigureAwait(false);

        // This is repeated, because a failover can lose the list.
        foreach (var group in ownGroups.Except(known))
        {
            await directory.RememberAsync(service, group, cancellationToken).ConfigureAwait(false);
        }

        var running = active.Groups.Select(group => group.Group).ToHashSet();
        var idle = known
            .Except(ownGroups)
            .Where(group => !running.Contains(group.ToRegistration()))
            .ToList();
        foreach (var group in _idleSince.Keys.Union(_problems.Keys).Union(_unhandled.Keys).Except(idle))
        {
            Reset(group);
        }

        // The checks run concurrently, so that an unavailable shard affects no other stream.
        await Task.WhenAll(idle.Select(group => CheckAsync(group, active, cancellationToken))).ConfigureAwait(false);
    }

    public void Clear()
    {
        _idleSince.Clear();
        _problems.Clear();
        _unhandled.Clear();
    }

    private async Task CheckAsync(KnownGroup group, ActiveGroups active, CancellationToken cancellationToken)
    {
        var stream = events.AddFormerStream(group.Stream.ToStream());
        var idleSince = _idleSince.GetOrAdd(group, clock.GetTimestamp());
        if (!active.IsComplete || clock.GetElapsedTime(idleSince) < s_gracePeriod)
        {
            return;
        }

        ConsumerGroupStatus? status;
        try
        {
            status = await sampleAsync(stream, group.Group, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (PermissionDenied.Is(e))
        {
            _problems.TryRemove(group, out _);
            _unhandled.TryRemove(group, out _);
            LogDenialOnce(group);
            return;
        }

        if (status is null or { IsExternal: true })
        {
            Reset(group);
            await directory.ForgetAsync(service, group, cancellationToken).ConfigureAwait(false);
            return;
        }

        UpdateDeadLetters(group, status, active);
        if (GroupFindings.OfRetired(status) is not { } finding)
        {
            _problems.TryRemove(group, out _);
            return;
        }

        if (_problems.TryAdd(group, finding))
        {
            logger.LogWarning("{Problem}", finding.ToString());
        }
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
