using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>States whether enough replicas have a write. Immutable.</summary>
/// <param name="Acknowledged">The number of replicas that have the write.</param>
/// <param name="Awaited">The replicas that count, but lack the write.</param>
internal sealed record AckVerdict(int Acknowledged, IReadOnlyList<EndPoint> Awaited)
{
    public bool IsDurable => Acknowledged > 0 && Awaited.Count == 0;

    public int Required => Math.Max(1, Acknowledged + Awaited.Count);

    /// <summary>Gets a value indicating whether a server has not written the last write at level Fsync to disk.</summary>
    public bool IsDiskBehind { get; init; }

    /// <summary>Returns what the write is waiting for, for a message.</summary>
    public string DescribeAwaited()
    {
        if (Awaited.Count > 0)
        {
            return string.Join(" and ", Awaited.Select(EndPointCollection.ToString));
        }

        return Acknowledged == 0 ? "a replica" : "a server to write its append-only file";
    }
}
