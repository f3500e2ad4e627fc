using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Sends commands to the primaries of a deployment, without the library.</summary>
public static class Primaries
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

    /// <summary>Deletes all keys.</summary>
    public static Task FlushAsync(this LocalDeployment servers) => servers.OnEachPrimaryAsync("FLUSHALL");

    /// <inheritdoc cref="FlushAsync(LocalDeployment)"/>
    public static Task FlushAsync(this RedisProcess server) => server.ExecuteAsync(default, "FLUSHALL");
}
