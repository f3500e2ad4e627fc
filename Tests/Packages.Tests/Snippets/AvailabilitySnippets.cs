using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/availability.md.</summary>
internal static class AvailabilitySnippets
{
    public static async Task RunAsync(string connectionString, ILogger<PlannedSwitchover> logger)
    {
        #region switchover
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(connectionString), logger);
        PlannedSwitchoverResult result = await switchover.RunAsync();
        #endregion
        logger.LogInformation("{Result}", result);
    }

    public static async Task WriteAsync(IRedisStore store, string id, Order order)
    {
        #region durable-write
        await store.WriteAsync(tx => tx.Set(id, order), new() { Durability = Durability.Replica });
        #endregion
    }

    internal sealed record Order(string Status);
}
