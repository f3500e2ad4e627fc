using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The commands that a server offers. Managed services leave some out; see docs/guides/managed-redis.md. Immutable.
/// </summary>
/// <param name="HasRole">Whether the server has <c>ROLE</c>, which lists the replicas.</param>
/// <param name="HasWait">Whether the server has <c>WAIT</c>, which durable writes need.</param>
internal sealed record ServerCapabilities(bool HasRole, bool HasWait)
{
    /// <summary>The reason why a server without <c>WAIT</c> supports only <see cref="Durability.Memory"/>.</summary>
    public const string NoWait = "the server does not offer the command WAIT. Use the level Memory.";

    /// <summary>Gets the capabilities of a server that the user operates.</summary>
    public static ServerCapabilities All { get; } = new(true, true);

    /// <summary>Tries each command in a way that changes nothing.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public static async Task<ServerCapabilities> ReadAsync(RedisPrimary primary)
    {
        var offers = await Task.WhenAll(
            OffersAsync(primary.QueryAsync("ROLE", []).AsReadAsync()),
            OffersAsync(primary.QueryAsync("WAIT", [0, 1]).AsReadAsync())).ConfigureAwait(false);
        return new ServerCapabilities(HasRole: offers[0], HasWait: offers[1]);
    }

    /// <summary>Returns the commands that a server lacks.</summary>
    /// <param name="commands">The commands. Each must need arguments, so that the server rejects it and changes nothing.</param>
    /// <param name="sendAsync">Sends a command without arguments.</param>
    public static async Task<List<string>> ListMissingAsync(IEnumerable<string> commands, Func<string, Task> sendAsync)
    {
        List<string> missing = [];
        foreach (var command in commands)
        {
            if (!await OffersAsync(sendAsync(command)).ConfigureAwait(false))
            {
                missing.Add(command);
            }
        }

        return missing;
    }

    private static async Task<bool> OffersAsync(Task attempt)
    {
        try
        {
            await attempt.ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is RedisServerException or RedisCommandException)
        {
            return ProvesThatCommandExists(e);
        }
    }

    // The "unknown command" error differs between vendors, so match the other errors. A forbidden command counts as
    // available, so that writes report the missing permission instead of silently becoming less durable.
    private static bool ProvesThatCommandExists(Exception error)
        => error is RedisServerException { Kind: RedisErrorKind.NoPermission }
            || error.Message.Contains("number of arguments", StringComparison.Ordinal)
            || error.Message.Contains("replica", StringComparison.Ordinal);
}
