using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet;

internal static class PuppetHost
{
    /// <summary>Runs a host until a test kills the process.</summary>
    public static async Task RunAsync(string connectionString, Action<RedisCoordinationBuilder> configure)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        configure(builder.Services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "Puppet"));
        await builder.Build().RunAsync();
    }
}
