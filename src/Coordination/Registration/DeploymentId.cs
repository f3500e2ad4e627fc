namespace AspireRedis.Coordination;

/// <summary>Identifies one deployment of an application.</summary>
/// <param name="Name">The connection name.</param>
/// <param name="IsFirst">true if the application has added no deployment before this one; otherwise, false.</param>
internal sealed record DeploymentId(string Name, bool IsFirst)
{
    /// <summary>Gets the key with which the application can replace a service; null for the first deployment.</summary>
    public string? ServiceKey => IsFirst ? null : Name;

    /// <summary>Returns the name of a group's options, which differs between deployments.</summary>
    public string OptionsNameOf(string group) => IsFirst ? group : $"{Name}:{group}";
}
