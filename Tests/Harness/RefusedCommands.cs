using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Harness;

/// <summary>Uses <c>ACL LOG</c> to find commands that Redis rejected because a shop service lacked the permission.</summary>
public static class RefusedCommands
{
    // StackExchange.Redis tries these commands when it connects, but works without them.
    private static readonly HashSet<string> s_dispensable =
    [
        "config|get", "client|setinfo", "command|info", "command|docs", "sentinel|masters", "cluster|nodes", "cluster|slots",
        "__Booksleeve_TieBreak", "__Booksleeve_MasterChanged",

        // The client sends the first to a cluster node that has become a replica, and the second to undo it. It ignores both replies.
        // The library never reads from a replica.
        "readonly", "readwrite",
    ];

    /// <summary>Returns true for a command, key or channel that StackExchange.Redis tries, but does not depend on.</summary>
    /// <remarks>In a cluster, it also writes to a key with a random binary name to detect whether a node is a replica.</remarks>
    public static bool IsDispensable(string name) => s_dispensable.Contains(name) || name.Any(c => !char.IsAscii(c) || char.IsControl(c));

    /// <summary>Returns a description of each rejected command. Omits commands that StackExchange.Redis does not depend on.</summary>
    public static async Task<IReadOnlyList<string>> OfAsync(IEnumerable<RedisProcess> servers)
    {
        var refused = new List<string>();
        foreach (var server in servers.Where(s => s.IsRunning))
        {
            try
            {
                foreach (var entry in (object?[])(await server.ExecuteAsync(default, "ACL", "LOG", "128"))!)
                {
                    var fields = ((object?[])entry!).Chunk(2).ToDictionary(f => (string)f[0]!, f => f[1]?.ToString());
                    if (ShopService.All.Any(service => service.User == fields["username"]) && !IsDispensable(fields["object"]!)
                        // StackExchange.Redis also subscribes to an internal channel. On a Sentinel, the services need only pattern
                        // subscriptions.
                        && !(server.Node.Role == RedisRole.Sentinel && fields["object"] == "subscribe"))
                    {
                        refused.Add(
                            $"{server.Node.Name}: {fields["username"]}, {fields["reason"]} {fields["object"]} ({fields["context"]})");
                    }
                }
            }
            catch (Exception e) when (e.IsRedisError())
            {
                // The server is suspended or was just killed.
            }
        }
        return refused;
    }
}
