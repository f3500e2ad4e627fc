using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/cluster.md.</summary>
internal static class ClusterSnippets
{
    public static async Task ConnectAsync()
    {
        #region connect
        await using var deployment = await RedisDeployment.ConnectAsync("10.0.0.1:6379,10.0.0.2:6379,password=...");
        #endregion
    }

    public static async Task SwitchOverAsync(ILogger<ClusterSwitchover> logger)
    {
        #region switchover
        var switchover = new ClusterSwitchover(ConfigurationOptions.Parse("10.0.0.1:6379"), logger);
        PlannedSwitchoverResult result = await switchover.RunAsync("orders:{5}");   // the shard that has this key
        #endregion
        Console.WriteLine(result.To);
    }
}
