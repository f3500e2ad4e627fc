namespace AspireRedis.Topology;

/// <summary>
/// An additional Redis user on all nodes of a deployment, for example for one service. The password is derived from the deployment's secret
/// with HMAC-SHA256, so nobody can calculate one password from another. Immutable.
/// </summary>
/// <param name="Name">
/// The name, which can contain letters, digits, <c>-</c> and <c>_</c>. The names <c>default</c>, <c>ctl</c>, <c>app</c>, <c>repl</c> and
/// <c>sentinel</c> are reserved.
/// </param>
/// <param name="Rules">
/// The permissions on servers, in the format of <c>ACL SETUSER</c>, such as <c>~order:* +get +set</c>. Everything else is denied. Do not
/// include a password or <c>on</c>.
/// </param>
internal sealed record RedisUser(string Name, string Rules)
{
    /// <summary>The permissions that a client needs on Sentinels to find the primary and to follow failovers.</summary>
    public const string FollowingRules =
        "&* +ping +info +client|id +client|setname +psubscribe +punsubscribe +sentinel|get-master-addr-by-name +sentinel|master"
        + " +sentinel|myid +sentinel|replicas +sentinel|sentinels +sentinel|ckquorum";

    private static readonly string[] s_reserved =
        ["default", RedisRegionUsers.Control, RedisRegionUsers.Application, RedisRegionUsers.Replication, RedisRegionUsers.Sentinel];

    /// <summary>
    /// Gets the permissions on Sentinels, in the same format. By default, a client can find the primary and follow failovers.
    /// </summary>
    public string SentinelRules { get; init; } = FollowingRules;

    /// <summary>Returns the first problem in a list of users, as the end of a sentence; null if there is none.</summary>
    public static string? Complaint(IReadOnlyList<RedisUser>? users)
        => users is null || users.Any(u => u is null) ? "must not be null"
            : users.FirstOrDefault(u => string.IsNullOrEmpty(u.Name)
                || !u.Name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_')) is { } unnamed
                ? $"must have names with only letters, digits, '-' and '_'. Correct the name '{unnamed.Name}'"
            : users.FirstOrDefault(u => s_reserved.Contains(u.Name)) is { } reserved
                ? $"must not contain the reserved name '{reserved.Name}'"
            : users.GroupBy(u => u.Name, StringComparer.Ordinal).FirstOrDefault(g => g.Count() > 1) is { } twice
                ? $"must not contain '{twice.Key}' twice"
            : users.FirstOrDefault(u => !AreRules(u.Rules) || !AreRules(u.SentinelRules)) is { } wrong
                ? $"must have rules on a single line, without passwords, 'on' and 'off'. Correct those of '{wrong.Name}'"
            : null;

    private static bool AreRules(string? rules) => !string.IsNullOrWhiteSpace(rules) && !rules.Any(char.IsControl)
        && !rules.Split(' ').Any(r => r is "nopass" or "resetpass" or "reset" or "on" or "off" || r.StartsWith('>') || r.StartsWith('#')
            || r.StartsWith('<') || r.StartsWith('!'));
}
