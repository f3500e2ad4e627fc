using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>The examination of one server or Sentinel. It records the commands that the node rejects.</summary>
/// <param name="Link">The client for the node.</param>
/// <param name="IsLocal">Whether the node is on this machine.</param>
/// <param name="IsOpen">Whether the node accepts clients without a password.</param>
/// <param name="Rejections">Receives the commands that the node rejects.</param>
internal sealed record NodeSession(NodeLink Link, bool IsLocal, bool IsOpen, ICollection<string> Rejections)
{
    /// <summary>The client name of this tool's connections.</summary>
    public const string ClientName = "doctor";

    /// <summary>Gets a value indicating whether the most recent rejection was a permission error (NOPERM).</summary>
    public bool LacksPermission { get; private set; }

    /// <summary>Runs a command. If the node rejects the command, records this and returns null.</summary>
    public async Task<object?> TryAsync(CancellationToken cancellationToken, params object[] command)
    {
        try
        {
            return await Link.ExecuteAsync(cancellationToken, command);
        }
        catch (RedisServerException e) when (!RedisFailure.IsAuthenticationFailure(e))
        {
            LacksPermission = e.Kind == RedisErrorKind.NoPermission;
            // The error code is enough, because the full message is long.
            var name = string.Join(' ', command.Take(2));
            Rejections.Add($"{Link.Name} rejects {name}: {e.Message.Split(' ', 2)[0]}");
            return null;
        }
    }
}
