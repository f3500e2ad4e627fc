using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>Helpers for the commands that the operations on regions send to single nodes.</summary>
internal static class NodeLinkExtensions
{
    /// <summary>Returns true if a node caused the exception, and the caller did not cancel the operation.</summary>
    public static bool IsNodeFailure(this Exception e, CancellationToken cancellationToken)
        => !cancellationToken.IsCancellationRequested && e.IsRedisError();

    /// <summary>Sends a command whose reply is a text or null.</summary>
    public static async Task<string?> ReadTextAsync(
        this NodeLink node,
        CancellationToken cancellationToken,
        params object[] command)
        => await node.ExecuteAsync(cancellationToken, command).ConfigureAwait(false) as string;

    /// <summary>Sends a command whose reply is an array.</summary>
    public static async Task<object?[]> ReadArrayAsync(
        this NodeLink node,
        CancellationToken cancellationToken,
        params object[] command)
        => (object?[])(await node.ExecuteAsync(cancellationToken, command).ConfigureAwait(false))!;

    public static async Task<string> ReadSettingAsync(
        this NodeLink node,
        string name,
        CancellationToken cancellationToken)
    {
        var nameAndValue = await node.ReadArrayAsync(cancellationToken, "CONFIG", "GET", name).ConfigureAwait(false);
        return (string)nameAndValue[1]!;
    }
}
