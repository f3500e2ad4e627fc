using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Harness;

public static class ServiceNames
{
    /// <summary>Gives a service the name of its host, unless the test sets another one. Without a name, it could store nothing.</summary>
    public static RedisCoordinationBuilder NamedAfterHost(this RedisCoordinationBuilder redis)
    {
        redis.Services.AddOptions<RedisCoordinationOptions>(redis.ConnectionName).Configure<IServiceProvider>(
            (options, services) => options.ApplicationName ??= services.GetService<IHostEnvironment>()?.ApplicationName ?? "tests");
        return redis;
    }
}
