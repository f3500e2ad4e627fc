namespace AspireRedis.Topology;

/// <summary>The credentials for a node.</summary>
/// <param name="User">The user name; null for the user <c>default</c>.</param>
/// <param name="Password">The password.</param>
internal sealed record RedisLogin(string? User, string Password)
{
    /// <summary>Gets the credentials as a suffix for a connection string, with a leading comma.</summary>
    public string Suffix => User is null ? $",password={Password}" : $",user={User},password={Password}";

    public override string ToString() => User ?? "default";
}
