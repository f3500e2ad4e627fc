using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The state of one server.</summary>
/// <param name="Address">The address that the server announces, as <c>host:port</c>.</param>
/// <param name="IsLocal">Whether the server is on this machine.</param>
/// <param name="IsEncrypted">Whether the connection uses TLS.</param>
/// <param name="IsOpen">Whether the server accepts clients without a password.</param>
/// <param name="Info">The fields of <c>INFO</c>.</param>
/// <param name="Settings">The result of <c>CONFIG GET</c>; empty if the server rejects this command.</param>
/// <param name="RoundTrip">The shortest of several round trips.</param>
/// <param name="Clock">
/// The difference between the server's clock and the local clock. The error is at most half of <paramref name="RoundTrip"/>.
/// </param>
/// <param name="Almighty">The services that connect as a user with all permissions, each with the name of the user.</param>
/// <param name="Refusals">The permissions that users recently needed but did not have.</param>
/// <param name="Machine">The state of the server's machine; null for a remote machine.</param>
internal sealed record Server(string Address, bool IsLocal, bool IsEncrypted, bool IsOpen, NodeFields Info,
    IReadOnlyDictionary<string, string> Settings, TimeSpan RoundTrip, TimeSpan Clock, IReadOnlyList<string> Almighty,
    IReadOnlyList<Refusal> Refusals, Machine? Machine)
{
    public bool IsPrimary => Info.Find("role") != "slave";

    /// <summary>Gets a value indicating whether a vendor operates the server. Its settings and replicas are then out of reach.</summary>
    public bool IsManaged { get; init; }

    /// <summary>Gets the Redis version that the server is compatible with.</summary>
    public string Version => Info.Find("redis_version") ?? "";

    /// <summary>Gets the product and its version, such as <c>Redis 8.0.2</c> or <c>Valkey 9.1.0</c>.</summary>
    public string Product => Info.Find("valkey_version") is { } valkey ? $"Valkey {valkey}" : $"Redis {Version}";

    /// <summary>Gets a value indicating whether the server accepts only local clients.</summary>
    public bool ListensToLoopbackOnly => Settings.TryGetValue("bind", out var bind)
        ? bind.Split(' ', StringSplitOptions.RemoveEmptyEntries) is { Length: > 0 } addresses
            && addresses.All(a => a.TrimStart('-') is "::1" or "localhost" || a.TrimStart('-').StartsWith("127.", StringComparison.Ordinal))
        : IsLocal;

    /// <summary>Returns a setting as a number; null if unknown.</summary>
    public long? Number(string setting) => new NodeFields(Settings).FindNumber(setting);

    /// <summary>Returns a field of <c>INFO</c> as a number; null if missing.</summary>
    public long? Measure(string field) => Info.FindNumber(field);
}

/// <summary>A permission that a user needed but did not have.</summary>
/// <param name="User">The name of the user.</param>
/// <param name="What">The <c>ACL SETUSER</c> rule that grants the permission.</param>
/// <param name="Count">The number of rejected commands.</param>
internal sealed record Refusal(string User, string What, long Count);

/// <summary>The machine that a server runs on.</summary>
/// <param name="HasHugePages">Whether the server uses transparent huge pages.</param>
/// <param name="Overcommit">The value of <c>vm.overcommit_memory</c>.</param>
/// <param name="Disk">The disk with the server's data; null if unknown.</param>
internal sealed record Machine(bool HasHugePages, int Overcommit, DiskSpace? Disk);

/// <summary>The state of one Sentinel.</summary>
/// <param name="Address">The address that the Sentinel announces.</param>
/// <param name="IsLocal">Whether the Sentinel is on this machine.</param>
/// <param name="IsOpen">Whether the Sentinel accepts clients without a password.</param>
/// <param name="Quorum">The number of Sentinels that must consider the primary down.</param>
/// <param name="DownAfter">The time after which the Sentinel considers an unresponsive primary down.</param>
/// <param name="Known">The number of Sentinels that this one knows, including itself.</param>
/// <param name="Refusal">The reason why a failover is currently impossible; null if it is possible.</param>
internal sealed record Sentinel(
    string Address, bool IsLocal, bool IsOpen, int Quorum, TimeSpan DownAfter, int Known, string? Refusal);

/// <summary>The state of a stream.</summary>
/// <param name="Key">The key of the stream.</param>
/// <param name="Length">The number of entries.</param>
/// <param name="Added">The number of entries that were ever added.</param>
/// <param name="Age">The age of the oldest entry.</param>
/// <param name="Groups">The consumer groups.</param>
internal sealed record StreamState(string Key, long Length, long Added, TimeSpan Age, IReadOnlyList<GroupState> Groups);

/// <summary>The state of a consumer group.</summary>
/// <param name="Name">The name of the group.</param>
/// <param name="Waiting">The number of unprocessed entries; null if unknown.</param>
/// <param name="SilentFor">The time since a consumer was last active; null if the group has no consumers.</param>
internal sealed record GroupState(string Name, long? Waiting, TimeSpan? SilentFor);
