using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Checks whether a server supports a level of durability.</summary>
internal static class DurabilitySupport
{
    /// <summary>
    /// Returns the reason why a server does not support <see cref="Durability.Fsync"/>; null if it does.
    /// </summary>
    public static async Task<string?> FindMissingFsyncSupportAsync(IDatabase database)
    {
        RedisResult settings;
        try
        {
            var commands = await database.ExecuteAsync("COMMAND", "INFO", "WAITAOF").ConfigureAwait(false);
            if (commands[0].IsNull)
            {
                return "the server does not support WAITAOF. Use Redis 7.2 or later.";
            }

            settings = await database.ExecuteAsync("CONFIG", "GET", "append*").ConfigureAwait(false);
        }
        catch (RedisServerException e) when (RedisFailure.Of(e) == RedisFailureKind.Final)
        {
            return $"could not read the server's appendfsync setting ({e.Message}).";
        }

        var values = ((RedisValue[])settings!)
            .Chunk(2)
            .ToDictionary(pair => (string)pair[0]!, pair => (string?)pair[1], StringComparer.OrdinalIgnoreCase);
        if (values.Count == 0)
        {
            return "the server does not report its appendfsync setting.";
        }

        if (values.GetValueOrDefault("appendonly") != "yes")
        {
            return "the server runs with 'appendonly no'. Use 'appendonly yes'.";
        }

        // With everysec, each write would wait for up to a second. With no, it would wait until the operating system
        // writes the data to disk.
        var fsync = values.GetValueOrDefault("appendfsync");
        return fsync == "always" ? null : $"the server runs with 'appendfsync {fsync}'. Use 'appendfsync always'.";
    }
}
