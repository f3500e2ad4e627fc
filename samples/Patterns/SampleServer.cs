using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace Patterns;

/// <summary>Finds the Redis server for a sample that runs in a console.</summary>
internal static class SampleServer
{
    /// <summary>Returns the connection string from the arguments or the environment. Ends the program if Redis does not answer.</summary>
    public static async Task<string> FindAsync(string[] args)
    {
        var connectionString = args.FirstOrDefault()
            ?? Environment.GetEnvironmentVariable("ConnectionStrings__redis")
            ?? "localhost:6379";
        await using var deployment = await RedisDeployment.ConnectAsync(connectionString);
        var services = new ServiceCollection().AddSingleton(deployment);
        services.AddRedisCoordinationCore();
        await using var provider = services.BuildServiceProvider();
        var redis = provider.GetRequiredService<IRedisCommands>();
        try
        {
            await redis.RunAsync("sample", database => database.PingAsync(), repeatable: true);
        }
        catch (CoordinationException)
        {
            var address = connectionString.Split(',')[0];
            await Console.Error.WriteLineAsync(
                $"Redis does not answer at {address}. Start redis-server --appendonly yes --appendfsync always, or pass a connection string.");
            Environment.Exit(1);
        }

        return connectionString;
    }
}
