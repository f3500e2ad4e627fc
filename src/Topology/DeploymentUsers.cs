using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Topology;

/// <summary>
/// The Redis users whose passwords are derived from a deployment's secret. There are users for replication, Sentinels and services.
/// Immutable.
/// </summary>
/// <param name="secret">The secret. Each deployment needs a different secret.</param>
internal sealed class DeploymentUsers(string secret)
{
    // HELLO and AUTH are not in the list, because they need no permission.
    private const string SentinelOnServers =
        "&* +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info +client|setname +client|kill"
        + " +script|kill";

    private const string SentinelOnSentinels = "&* +ping +publish +client|setname +sentinel|is-master-down-by-addr";

    private readonly byte[] _secret = Encoding.UTF8.GetBytes(secret);

    /// <summary>Returns a user's password: 32 hexadecimal digits.</summary>
    public string PasswordOf(string user)
    {
        var hash = HMACSHA256.HashData(_secret, Encoding.UTF8.GetBytes(user));
        return Convert.ToHexStringLower(hash)[..32];
    }

    public RedisLogin LoginOf(string user) => new(user, PasswordOf(user));

    /// <summary>Returns the <c>user</c> lines for <c>redis.conf</c>.</summary>
    public IEnumerable<string> OnServers(IEnumerable<RedisUser> services) =>
    [
        Line(RedisRegionUsers.Replication, "+psync +replconf +ping"),
        Line(RedisRegionUsers.Sentinel, SentinelOnServers),
        .. services.Select(s => Line(s.Name, s.Rules)),
    ];

    /// <summary>Returns the <c>user</c> lines for <c>sentinel.conf</c>. Sentinels and servers have separate users.</summary>
    public IEnumerable<string> OnSentinels(IEnumerable<RedisUser> services) =>
    [
        Line(RedisRegionUsers.Sentinel, SentinelOnSentinels),
        .. services.Select(s => Line(s.Name, s.SentinelRules)),
    ];

    /// <summary>Returns the <c>user</c> line for one user. The line contains only a hash of the password.</summary>
    public string Line(string user, string rules)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(PasswordOf(user)));
        return $"user {user} on #{Convert.ToHexStringLower(hash)} {rules}";
    }
}
