using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/cluster.md.</summary>
internal static class ClusterSnippets
{
    public static async Task ConnectAsync()
    {
        #region connect
        await using var deployment = await RedisDeployment.ConnectAsync("10.0.0.1:6379,10.0.0.2:6379,password=...");
        #endregion
    }

    public static async Task SwitchOverAsync(ILogger<PlannedSwitchover> logger)
    {
        #region switchover
        var connection = ConfigurationOptions.Parse("10.0.0.1:6379");
        var switchover = new PlannedSwitchover(connection, logger);
        PlannedSwitchoverResult result = await switchover.RunForShardAsync("orders:{5}");   // The shard that has this key.
        #endregion
        Console.WriteLine(result.To);
    }
}
