using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Checks whether a server supports a level of durability.</summary>
internal static class DurabilitySupport
{
    /// <summary>Returns the reason why a server does not support <see cref="Durability.Fsync"/>; null if it does.</summary>
    public static async Task<string?> MissingForFsyncAsync(IDatabase database)
    {
        RedisResult settings;
        try
        {
            if ((await database.ExecuteAsync("COMMAND", "INFO", "WAITAOF").ConfigureAwait(false))[0].IsNull)
            {
                return "the server does not support WAITAOF. Use Redis 7.2 or later.";
            }
            settings = await database.ExecuteAsync("CONFIG", "GET", "append*").ConfigureAwait(false);
        }
        catch (RedisServerException e) when (RedisFailure.Of(e) == RedisFailureKind.Final)
        {
            return $"could not read the server's appendfsync setting ({e.Message}).";
        }
        var values = ((RedisValue[])settings!).Chunk(2).ToDictionary(p => (string)p[0]!, p => (string?)p[1],
            StringComparer.OrdinalIgnoreCase);
        return values.Count == 0 ? "the server does not report its appendfsync setting."
            : values.GetValueOrDefault("appendonly") != "yes" ? "the server runs with 'appendonly no'. Use 'appendonly yes'."
            // With everysec, each write would wait for up to a second. With no, it would wait until the operating system writes the data
            // to disk.
            : values.GetValueOrDefault("appendfsync") != "always"
                ? $"the server runs with 'appendfsync {values.GetValueOrDefault("appendfsync")}'. Use 'appendfsync always'."
            : null;
    }
}
