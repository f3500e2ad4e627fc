using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Sends commands to the primaries of a deployment, without the library.</summary>
internal static class Primaries
{
    public static async Task<List<RedisProcess>> FindPrimariesAsync(this LocalDeployment servers)
    {
        List<RedisProcess> primaries = [];
        foreach (var server in servers.Processes.Values)
        {
            if (await server.ExecuteAsync(default, "ROLE") is object?[] and ["master", ..])
            {
                primaries.Add(server);
            }
        }

        return primaries;
    }

    public static async Task<object?[]> OnEachPrimaryAsync(this LocalDeployment servers, params string[] command)
    {
        var primaries = await servers.FindPrimariesAsync();
        return await Task.WhenAll(primaries.Select(server => server.ExecuteAsync(default, command)));
    }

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
