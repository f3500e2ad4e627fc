using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Computes the <see cref="ReleaseId"/> of a deployment from its declarations.</summary>
internal static class ReleaseIds
{
    public static ReleaseId Of(DeploymentTypes types, IEnumerable<JobDefinition> jobs)
    {
        var options = types.Options;
        var release = options.Release;
        var records = options.Records.Keys.Select(types.Records.Of).ToList();
        string[] lines =
        [
            .. records.Select(Describe),
            .. options.Events.Keys.Select(type => Describe(types.Events.Of(type))),
            .. options.Handlers.Select(handler => $"group {handler.Group} {handler.Class} {Describe(types.Events.Of(handler.Event))}"),
            .. jobs.Select(job => $"job {job.Name} {job.Class}"),
            .. release.Leaders.Select(leader => $"leader {leader.Key} {leader.Value}"),
            .. release.Outboxes.Select(name => $"outbox {name}"),
            .. release.Removed.Select(name => $"removed {name}"),
            .. release.Shared.Select(name => $"shared {name}"),
        ];

        var text = string.Join('\n', lines.Order(StringComparer.Ordinal));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(text));
        var names = records.Select(type => type.Name).ToHashSet(StringComparer.Ordinal);
        return new ReleaseId(release.Build, Convert.ToHexStringLower(hash, 0, 8), names);
    }

    private static string Describe(RecordType type)
        => $"record {type.Name} {type.Shape} {type.Layout.StoredPlacement} {string.Join(',', type.Options.RemovedIndexes)}";

    private static string Describe(EventType type)
        => $"event {type.Name} {type.Version} {type.Type} {type.Stream.Name} {type.Stream.Layout.StoredPlacement}";
}
