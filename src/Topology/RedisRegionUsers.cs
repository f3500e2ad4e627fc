using System.Security.Cryptography;

namespace AspireRedis.Topology;

/// <summary>
/// The Redis users of one region, for deployments with a standby in another region. These users replace a single password for all
/// connections. The user <c>default</c> is disabled. Immutable.
/// </summary>
/// <remarks>
/// Both regions use the same user names, but they need different secrets. Otherwise, the Sentinels of one region could log in to the other
/// region's servers and reconfigure them. The passwords are derived from the secret with HMAC-SHA256, so nobody can calculate one password
/// from another.
/// </remarks>
internal sealed class RedisRegionUsers
{
    /// <summary>
    /// The administrator of servers and Sentinels, with all permissions. This user is for operators, tools and the agents of both regions.
    /// </summary>
    public const string Control = "ctl";

    /// <summary>
    /// The user for the region's services. On servers, this user can run all commands except dangerous ones such as <c>FLUSHALL</c>. On
    /// Sentinels, this user can only find the primary and follow failovers.
    /// </summary>
    public const string Application = "app";

    /// <summary>The user for the region's replicas, and for the standby region's server that replicates from this region.</summary>
    public const string Replication = "repl";

    /// <summary>The user for the region's Sentinels.</summary>
    public const string Sentinel = "sentinel";

    /// <summary>The minimum length of the secret: 16 characters.</summary>
    public const int MinimumSecretLength = 16;

    private RedisRegionUsers(string secret) => Common = new DeploymentUsers(secret);

    /// <summary>Creates the users of a region from a secret.</summary>
    /// <param name="secret">
    /// The secret, with at least <see cref="MinimumSecretLength"/> characters. Each region needs a different secret.
    /// </param>
    /// <exception cref="ArgumentException">The secret is too short.</exception>
    public static RedisRegionUsers FromSecret(string secret)
    {
        if (secret.Length < MinimumSecretLength)
        {
            throw new ArgumentException(
                $"The secret of a region must have at least {MinimumSecretLength} characters.", nameof(secret));
        }

        return new RedisRegionUsers(secret);
    }

    /// <summary>Creates the users of a region from a new random secret.</summary>
    public static RedisRegionUsers Create() => new(Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(32)));

    /// <summary>Returns the password of a user.</summary>
    /// <param name="user">The name of the user, such as <see cref="Application"/>.</param>
    /// <returns>32 hexadecimal digits.</returns>
    public string PasswordOf(string user) => Common.PasswordOf(user);

    /// <summary>Gets the users that also exist in deployments without regions.</summary>
    public DeploymentUsers Common { get; }

    /// <summary>Returns the <c>user</c> lines for <c>redis.conf</c> that <see cref="Common"/> does not contain.</summary>
    public IEnumerable<string> OnServers() =>
    [
        // Nobody can log in as this user, but it needs all permissions, because Redis replays the append-only file as this user. Without
        // them, Redis 7.0.15 silently skipped every transaction, and every script with more than one write.
        "user default off ~* &* +@all",
        Common.Line(Control, "~* &* +@all"),
        Common.Line(Application, "~* &* +@all -@dangerous +info +role"),
    ];

    /// <summary>Returns the <c>user</c> lines for <c>sentinel.conf</c> that <see cref="Common"/> does not contain.</summary>
    public IEnumerable<string> OnSentinels() =>
    [
        "user default off",
        Common.Line(Control, "~* &* +@all"),
        Common.Line(Application, RedisUser.FollowingRules),
    ];
}
