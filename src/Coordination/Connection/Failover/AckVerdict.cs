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

    /// <summary>Returns the addresses of the awaited replicas, for a message.</summary>
    public string DescribeAwaited()
        => Awaited.Count == 0 ? "a replica" : string.Join(" and ", Awaited.Select(EndPointCollection.ToString));
}
