using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Identifies a release. One build is several releases if flags, settings or commands change what it declares.</summary>
/// <param name="Build">The <see cref="ReleaseDeclaration.Build"/>.</param>
/// <param name="Declarations">A checksum of the declarations that the release check compares.</param>
/// <param name="Records">The names of the record types that the release declares.</param>
internal sealed record ReleaseId(string Build, string Declarations, IReadOnlySet<string> Records)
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
