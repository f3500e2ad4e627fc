using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The commands that a server offers. Managed services leave some out; see docs/guides/managed-redis.md. Immutable.
/// </summary>
/// <param name="HasRole">Whether the server has <c>ROLE</c>, which lists the replicas.</param>
/// <param name="HasWait">Whether the server has <c>WAIT</c>, which durable writes need.</param>
/// <param name="StreamsError">The error with which the server rejects <c>XADD</c>; null if it has streams.</param>
internal sealed record ServerCapabilities(bool HasRole, bool HasWait, string? StreamsError)
{
    /// <summary>The reason why a server without <c>WAIT</c> supports only <see cref="Durability.Memory"/>.</summary>
    public const string NoWait = "the server does not offer the command WAIT. Use the level Memory.";

    /// <summary>Gets the capabilities of a server that the user operates.</summary>
    public static ServerCapabilities All { get; } = new(true, true, null);

    /// <summary>Tries each command in a way that changes nothing.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public static async Task<ServerCapabilities> ReadAsync(RedisPrimary primary)
    {
        var errors = await Task.WhenAll(
            ErrorOfAsync(primary, "ROLE"),
            ErrorOfAsync(primary, "WAIT", 0, 1),
            ErrorOfAsync(primary, "XADD")).ConfigureAwait(false);
        return new ServerCapabilities(HasRole: errors[0] is null, HasWait: errors[1] is null, StreamsError: errors[2]);
    }

    private static async Task<string?> ErrorOfAsync(RedisPrimary primary, string command, params object[] arguments)
    {
        try
        {
            await primary.QueryAsync(command, arguments).AsReadAsync().ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is RedisServerException or RedisCommandException)
        {
            return ProvesThatCommandExists(e) ? null : e.Message;
        }
    }

    // The "unknown command" error differs between vendors, so match the other errors. A forbidden command counts as
    // available, so that writes report the missing permission instead of silently becoming less durable.
    private static bool ProvesThatCommandExists(Exception error)
        => error is RedisServerException { Kind: RedisErrorKind.NoPermission }
            || error.Message.Contains("number of arguments", StringComparison.Ordinal)
            || error.Message.Contains("replica", StringComparison.Ordinal);
}
