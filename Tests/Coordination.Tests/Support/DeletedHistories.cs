using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.Support;

internal static class DeletedHistories
{
    /// <summary>Removes the keys of deleted histories, after checking that each would expire within an hour.</summary>
    public static async Task ExpireDeletedHistoriesAsync(this LocalDeployment servers)
    {
        foreach (var server in await servers.FindPrimariesAsync())
        {
            var histories = (object?[])(await server.ExecuteAsync(default, "KEYS", "*:history:{*}#*"))!;
            var pointers = (object?[])(await server.ExecuteAsync(default, "KEYS", "*:id:{*}:*:deleted"))!;
            foreach (var key in histories.Concat(pointers).Select(key => $"{key}"))
            {
                Assert.InRange((long)(await server.ExecuteAsync(default, "TTL", key))!, 3000, 3600);
                await server.ExecuteAsync(default, "DEL", key);
            }
        }
    }
}
