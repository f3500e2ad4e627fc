using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A server's reply to <c>ROLE</c>. Unlike <see cref="ReplicationInfo"/>, it is cheap to poll. Immutable.
/// </summary>
/// <param name="IsPrimary">Whether the server is a primary.</param>
/// <param name="IsLinked">Whether a replica is connected to its primary and in sync; false for a primary.</param>
/// <param name="Offset">The replication offset.</param>
/// <param name="Replicas">The replicas that are in sync with a primary.</param>
internal sealed record NodeRole(bool IsPrimary, bool IsLinked, long Offset, IReadOnlyList<EndPoint> Replicas)
{
    /// <exception cref="IOException">The node cannot be reached, or it is not a server.</exception>
    public static async Task<NodeRole> ReadAsync(NodeLink server, CancellationToken cancellationToken = default)
    {
        var reply = await server.ExecuteAsync(cancellationToken, "ROLE").ConfigureAwait(false) as object?[];
        if (reply is ["master", long primaryOffset, object?[] replicas])
        {
            var addresses = replicas
                .OfType<object?[]>()
                .Select(replica => NodeAddress.Parse(replica[0] as string, replica[1] as string))
                .OfType<EndPoint>();
            return new NodeRole(IsPrimary: true, IsLinked: false, primaryOffset, [.. addresses]);
        }

        if (reply is ["slave", _, _, var linkState, long replicaOffset])
        {
            return new NodeRole(IsPrimary: false, IsLinked: linkState is "connected", replicaOffset, Replicas: []);
        }

        throw new IOException($"{server.Name} is neither a primary nor a replica.");
    }
}
