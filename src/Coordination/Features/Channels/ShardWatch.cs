using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reports when any shard of a cluster is available again after an interruption.</summary>
/// <remarks>
/// A commit broadcasts on its own shard, which forwards the message to the subscriber's shard. A primary that crashes can thus lose a
/// message or an announced change, although the subscriber's connection stays open. Not safe for concurrent use.
/// </remarks>
internal sealed class ShardWatch(RedisDeployment deployment, Action onRestored, ILogger logger) : IDisposable
{
    private readonly Dictionary<IConnectionMultiplexer, SubscriptionWatch> _watches = [];

    /// <summary>Watches the current shards. Returns false if one of them has no connection yet.</summary>
    /// <param name="own">The connection of the subscription, which has a watch of its own.</param>
    public bool TryUpdate(IConnectionMultiplexer own)
    {
        List<IConnectionMultiplexer?> connections = [.. deployment.Primaries.Select(FindConnection)];
        var others = connections.OfType<IConnectionMultiplexer>().Where(connection => connection != own).ToList();
        foreach (var former in _watches.Keys.Except(others).ToList())
        {
            _watches[former].Dispose();
            _watches.Remove(former);
        }

        foreach (var added in others.Except(_watches.Keys).ToList())
        {
            _watches.Add(added, new SubscriptionWatch(added, onRestored, logger));
        }

        return !connections.Contains(null);
    }

    public void Dispose()
    {
        foreach (var watch in _watches.Values)
        {
            watch.Dispose();
        }
    }

    private static IConnectionMultiplexer? FindConnection(RedisPrimary primary)
    {
        try
        {
            return primary.Connection;
        }
        catch (RedisConnectionException)
        {
            return null;
        }
    }
}
