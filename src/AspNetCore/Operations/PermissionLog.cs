using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Logs each part that the page may not read. Safe for concurrent use.</summary>
/// <remarks>Each part is logged once, because the page repeats its queries.</remarks>
internal sealed class PermissionLog(ILogger<PermissionLog> logger)
{
    private const int MaxParts = 1_000;

    private readonly ConcurrentDictionary<string, bool> _logged = new();

    public void Add(string user, string part)
    {
        if (_logged.Count < MaxParts && _logged.TryAdd(part, true))
        {
            logger.LogWarning(
                "The page for operators cannot show {Part}, because the Redis user {User} lacks a permission. "
                + "See docs/guides/operation.md.",
                part,
                user);
        }
    }
}
