using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Remembers and logs why nodes refuse to identify the primary. Safe for concurrent use.</summary>
internal sealed class SentinelRefusals(ILogger logger)
{
    private readonly ConcurrentDictionary<EndPoint, string> _logged = new();
    private volatile string? _latest;

    public string? Latest => _latest;

    public void Forget(EndPoint node) => _logged.TryRemove(node, out _);

    /// <summary>Logs a node's error only if it has changed, because every poll fails with the same error.</summary>
    /// <param name="node">The Sentinel or server.</param>
    /// <param name="refusal">The error.</param>
    /// <param name="mayBeSwitching">true if the region may be a standby, or may be changing its role.</param>
    public void Report(EndPoint node, Exception refusal, bool mayBeSwitching)
    {
        var text = Describe(node, refusal);
        _latest = text;
        if (mayBeSwitching && refusal.HasCode("ERR No such master"))
        {
            // The Sentinels of a region forget their primary when a switch begins, and have none in the standby.
            return;
        }

        if (_logged.GetValueOrDefault(node) != text)
        {
            _logged[node] = text;
            logger.LogError("Could not determine the primary: {Refusal}.", text);
        }
    }

    private static string Describe(EndPoint node, Exception refusal)
    {
        var text = refusal is RedisServerException
            ? $"{EndPointCollection.ToString(node)} answers '{refusal.Message}'"
            : refusal.Message;
        if (PermissionDenied.Is(refusal))
        {
            text += "; the user needs permission for ROLE on the servers and for SENTINEL on the Sentinels, "
                + "see docs/guides/security.md";
        }

        return text;
    }
}
