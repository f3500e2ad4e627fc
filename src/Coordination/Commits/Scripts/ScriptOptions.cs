namespace AspireRedis.Coordination;

/// <summary>The options of <see cref="IRedisCommands.EvaluateAsync"/>.</summary>
public sealed class ScriptOptions
{
    /// <summary>
    /// Gets or sets the names of locks. The script runs only while no other caller holds one of them. If they are free,
    /// this needs no additional round trip. Otherwise, the call waits for up to 10 s. The default is an empty list.
    /// </summary>
    public IReadOnlyList<string> Locks { get; set; } = [];

    /// <summary>
    /// Gets or sets the options with which the call waits for <see cref="Locks"/>. The default is null, which waits for
    /// up to 10 s.
    /// </summary>
    internal LeaseOptions? LockOptions { get; set; }

    /// <summary>
    /// Gets or sets exclusive leases that the caller holds on the same deployment. If one of them is lost, the script
    /// does not run. The default is an empty list.
    /// </summary>
    public IReadOnlyList<ILease> Leases { get; set; } = [];

    /// <summary>
    /// Gets or sets the level of durability. The call returns when the script's writes, and the data that it has read, have reached
    /// this level. The default is null, which uses the level of the deployment.
    /// </summary>
    public Durability? Durability { get; set; }
}
