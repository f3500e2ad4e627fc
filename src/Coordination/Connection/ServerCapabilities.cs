using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The commands that a server offers. Managed services leave some out; see docs/managed-redis.md. Immutable.</summary>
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
        var errors = await Task.WhenAll(ErrorOfAsync("ROLE"), ErrorOfAsync("WAIT", 0, 1), ErrorOfAsync("XADD")).ConfigureAwait(false);
        return new(errors[0] is null, errors[1] is null, errors[2]);

        async Task<string?> ErrorOfAsync(string command, params object[] arguments)
        {
            try
            {
                await primary.RunAsync(database => database.ExecuteAsync(command, arguments, CommandFlags.DemandMaster), repeatable: true)
                    .AsReadAsync().ConfigureAwait(false);
                return null;
            }
            catch (Exception e) when (e is RedisServerException or RedisCommandException)
            {
                // The "unknown command" error differs between vendors, so match the errors that prove that the command exists. A forbidden
                // command counts as available, so that writes report the missing permission instead of silently becoming less durable.
                return e is RedisServerException { Kind: RedisErrorKind.NoPermission }
                    || e.Message.Contains("number of arguments", StringComparison.Ordinal)
                    || e.Message.Contains("replica", StringComparison.Ordinal) ? null : e.Message;
            }
        }
    }
}
