using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Rejects values that are longer than the server accepts. Otherwise, the server would close the connection when it
/// receives such a value, and the commands of all other callers would fail too.
/// </summary>
internal static class ValueLimit
{
    // No server can have a lower limit than this, so shorter values need no check.
    private const long LowestMax = 1024 * 1024;

    // The server's default limit. It applies if the server does not tell its own.
    private const long DefaultMax = 512 * 1024 * 1024;

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Checks the arguments of a script or command. The server is asked for its limit only if one of them is long.
    /// </summary>
    /// <exception cref="RedisServerException">An argument is too long.</exception>
    public static async ValueTask CheckAsync(
        RedisPrimary primary,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        var longest = 0L;
        foreach (var argument in arguments)
        {
            longest = Math.Max(longest, argument.Length());
        }

        if (longest <= LowestMax)
        {
            return;
        }

        var max = await ReadMaxAsync(primary, cancellationToken).ConfigureAwait(false);
        if (longest > max)
        {
            throw new RedisServerException(
                RedisErrorKind.UnknownError,
                CommandFlags.None,
                $"The value was not sent: it has {longest} bytes, but the server accepts at most {max} "
                + "(setting proto-max-bulk-len).");
        }
    }

    private static async Task<long> ReadMaxAsync(RedisPrimary primary, CancellationToken cancellationToken)
    {
        await primary.WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var setting = await primary.Database
                .ExecuteAsync("CONFIG", ["GET", "proto-max-bulk-len"], CommandFlags.DemandMaster)
                .WaitAsync(s_timeout, cancellationToken)
                .ConfigureAwait(false);
            return setting.Length == 2 ? (long)setting[1] : DefaultMax;
        }
        catch (Exception e) when (e is RedisException or RedisCommandException or TimeoutException)
        {
            // The user is not allowed to read the setting, or the connection is lost.
            return DefaultMax;
        }
    }
}
