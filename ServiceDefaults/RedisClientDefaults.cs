using AspireRedis.Coordination;

namespace AspireRedis.ServiceDefaults;

/// <summary>Adds Aspire's Redis client to a service of the shop.</summary>
internal static class RedisClientDefaults
{
    /// <summary>
    /// Aspire's client builds the connection options from the connection string and the section <c>Aspire:StackExchange:Redis</c>.
    /// <c>AddRedisCoordination</c> connects with these options. Aspire's own <c>IConnectionMultiplexer</c> connects when a class
    /// asks for it. Use it for plain commands, such as those of a cache: it waits for no replica, and ignores the regions.
    /// </summary>
    public static void AddRedisClientDefaults(this IHostApplicationBuilder builder)
    {
        // Aspire's client cannot parse the options for certificate files and for a cluster.
        if (RedisConnectionString.Read(builder.Configuration, "redis") is not { } parsed)
        {
            return;
        }

        builder.AddRedisClient(
            "redis",
            settings =>
            {
                settings.ConnectionString = parsed.ToString(includePassword: false);

                // This check would fail in a standby region. The library's check 'redis-coordination' also knows replicas and Sentinels.
                settings.DisableHealthChecks = true;

                // Otherwise, Aspire's client starts the tracing of the whole service, although nothing exports the spans.
                if (!builder.HasCollector())
                {
                    settings.DisableTracing = true;
                }
            },
            options =>
            {
                // A password can contain characters that the text of a connection string cannot.
                options.Password = parsed.Password;
                options.SentinelPassword = parsed.SentinelPassword;
                options.SslClientAuthenticationOptions = parsed.SslClientAuthenticationOptions;

                // Sentinels and cluster nodes report the addresses of their containers, which Docker Desktop does not expose.
                options.Tunnel = parsed.Tunnel ?? options.Tunnel;
            });
    }
}
