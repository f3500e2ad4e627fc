using System.Globalization;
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
/// <param name="UnrestrictedServices">The services that connect as a user with all permissions, each with the name of the user.</param>
/// <param name="MissingPermissions">The permissions that users recently needed but did not have.</param>
/// <param name="Machine">The state of the server's machine; null for a remote machine.</param>
internal sealed record Server(
    string Address,
    bool IsLocal,
    bool IsEncrypted,
    bool IsOpen,
    NodeFields Info,
    NodeFields Settings,
    TimeSpan RoundTrip,
    TimeSpan Clock,
    IReadOnlyList<string> UnrestrictedServices,
    IReadOnlyList<string> MissingPermissions,
    Machine? Machine)
{
    public bool IsPrimary => Info.Find("role") != "slave";

    /// <summary>Gets a value indicating whether a vendor operates the server. Its settings and replicas are then out of reach.</summary>
    public bool IsManaged { get; init; }

    /// <inheritdoc cref="ServerReading.SupportsNoFsync"/>
    public bool SupportsNoFsync { get; init; }

    /// <summary>Gets the Redis version that the server is compatible with.</summary>
    public string Version => Info.Find("redis_version") ?? "";

    /// <summary>Gets the product and its version, such as <c>Redis 8.0.2</c> or <c>Valkey 9.1.0</c>.</summary>
    public string Product => Info.Find("valkey_version") is { } valkey ? $"Valkey {valkey}" : $"Redis {Version}";

    /// <summary>Gets a value indicating whether the server accepts only local clients.</summary>
    public bool ListensToLoopbackOnly
    {
        get
        {
            if (Setting("bind") is not { } bind)
            {
                return IsLocal;
            }

            var addresses = bind.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            return addresses.Length > 0 && addresses.All(address => IsLoopback(address.TrimStart('-')));
        }
    }

    /// <summary>Gets the problems that the health checks of the services would report.</summary>
    public IEnumerable<ServerProblem> Problems
    {
        get
        {
            var reading = new ServerReading(node: null, Info, before: null, DateTimeOffset.UtcNow)
            {
                FreeDisk = Machine?.FreeDisk,
                AppendFsync = Setting("appendfsync"),
                SupportsNoFsync = SupportsNoFsync,
            };
            var limits = new ServerHealthOptions
            {
                MinFreeDisk = 0,
                RequireAppendOnlyFile = !IsManaged,
            };
            return ServerRules.Check(reading, limits);
        }
    }

    /// <summary>Returns a setting; null if unknown.</summary>
    public string? Setting(string name) => Settings.Find(name);

    /// <summary>Returns a setting as a number; null if unknown.</summary>
    public long? Number(string setting) => Settings.FindNumber(setting);

    /// <summary>Returns a field of <c>INFO</c> as a number; null if missing.</summary>
    public long? Measure(string field) => Info.FindNumber(field);

    /// <summary>Returns the hard limit for the output buffers of a class of clients; 0 for no limit, null if unknown.</summary>
    public long? BufferLimit(params string[] classNames)
    {
        // Example: "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"
        var words = Setting("client-output-buffer-limit")?.Split(' ') ?? [];
        var limits = words.Chunk(4).FirstOrDefault(entry => classNames.Contains(entry[0]));
        return limits is [_, var hard, ..] ? long.Parse(hard, CultureInfo.InvariantCulture) : null;
    }

    private static bool IsLoopback(string address)
        => address is "::1" or "localhost" || address.StartsWith("127.", StringComparison.Ordinal);
}
