using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Finds the groups whose name another service uses for other handlers. Safe for concurrent use.</summary>
internal sealed class GroupClashes(IReadOnlyList<ServiceGroup> ownGroups, TimeProvider clock, ILogger logger)
{
    // A rolling update that moves a handler to another assembly looks like a clash until it has finished.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromMinutes(10);

    private readonly ConcurrentDictionary<string, long> _foundAt = new(StringComparer.Ordinal);

    /// <summary>Gets a message for each clash that has lasted for ten minutes.</summary>
    public IEnumerable<string> Problems => _foundAt
        .Where(clash => clock.GetElapsedTime(clash.Value) >= s_gracePeriod)
        .Select(clash => clash.Key);

    public void Update(ActiveGroups active)
    {
        var clashes = ownGroups.SelectMany(own => FindClashes(own, active)).ToHashSet();
        foreach (var clash in clashes)
        {
            if (_foundAt.TryAdd(clash, clock.GetTimestamp()))
            {
                logger.LogWarning("{Problem}", clash);
            }
        }

        if (!active.IsComplete)
        {
            return;
        }

        foreach (var ended in _foundAt.Keys.Except(clashes))
        {
            _foundAt.TryRemove(ended, out _);
        }
    }

    public void Clear() => _foundAt.Clear();

    private static IEnumerable<string> FindClashes(ServiceGroup own, ActiveGroups active)
    {
        // A release may add a handler from another assembly to its group, so one list may contain the other.
        return active.Groups
            .Where(other => other.Group == own.Group)
            .Where(other => other.Assemblies.Except(own.Assemblies).Any())
            .Where(other => own.Assemblies.Except(other.Assemblies).Any())
            .Select(other => Describe(own, other));
    }

    // Both services produce the same text, so that the page for operators shows it once.
    private static string Describe(ServiceGroup own, ServiceGroup other)
    {
        var services = new[] { own, other }.Select(NameOf).Order(StringComparer.Ordinal);
        return $"The services {string.Join(" and ", services)} both run the group '{own.Group.Group}' of {own.Group.Stream}, "
            + "so each gets only some of the events. Pass a different group name to AddHandler in the newer service.";
    }

    private static string NameOf(ServiceGroup group)
        => $"{group.Service} (handlers in {string.Join(", ", group.Assemblies.Order(StringComparer.Ordinal))})";
}
