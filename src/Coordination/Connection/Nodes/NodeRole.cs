using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>A server's reply to <c>ROLE</c>. Unlike <see cref="ReplicationInfo"/>, it is cheap to poll. Immutable.</summary>
/// <param name="IsPrimary">Whether the server is a primary.</param>
/// <param name="IsLinked">Whether a replica is connected to its primary and in sync; false for a primary.</param>
/// <param name="Offset">The replication offset.</param>
/// <param name="Replicas">The replicas that are in sync with a primary.</param>
internal sealed record NodeRole(bool IsPrimary, bool IsLinked, long Offset, IReadOnlyList<EndPoint> Replicas)
{
    /// <exception cref="IOException">The node cannot be reached, or it is not a server.</exception>
    public static async Task<NodeRole> ReadAsync(NodeLink server, CancellationToken cancellationToken = default)
        => await server.ExecuteAsync(cancellationToken, "ROLE").ConfigureAwait(false) switch
        {
            object?[] and ["master", long offset, object?[] replicas] => new(true, false, offset,
                [.. replicas.OfType<object?[]>().Select(r => NodeAddress.Parse(r[0] as string, r[1] as string)).OfType<EndPoint>()]),
            object?[] and ["slave", _, _, var link, long offset] => new(false, link is "connected", offset, []),
            _ => throw new IOException($"{server.Name} is neither a primary nor a replica."),
        };
}
