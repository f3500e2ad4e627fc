using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>
/// Runs the nodes of one deployment as processes or containers. The <em>instance</em> of a node is its current process ID or container ID.
/// </summary>
internal interface INodeRuntime
{
    /// <summary>Gets the name of the resource property that contains the instance.</summary>
    string InstanceProperty { get; }

    /// <summary>
    /// Gets a value indicating whether the nodes' own addresses are unreachable from this machine. Clients then need a mapping from each
    /// node's address to its published port.
    /// </summary>
    bool HasOwnAddresses { get; }

    /// <summary>
    /// Gets the address at which the nodes reach this machine. The address is available only after <see cref="PrepareAsync"/>.
    /// </summary>
    string ThisMachine { get; }

    /// <summary>Gets the directory for certificates that are created for a single run. The directory may not exist yet.</summary>
    string CertificateDirectory { get; }

    /// <summary>Gets the directory of the certificates on the nodes; null if the nodes use the same paths as this process.</summary>
    string? CertificateDirectoryOnNodes { get; }

    /// <summary>Adds a node to the application model.</summary>
    IResourceBuilder<IRedisNodeResource> AddNode(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment,
        string nodeName, RedisRole role);

    /// <summary>Makes the nodes use the data of an earlier run. Called after each change of the nodes.</summary>
    /// <exception cref="InvalidOperationException">Another program uses a port from the earlier run.</exception>
    void TakeOverData(IDistributedApplicationBuilder builder, RedisDeploymentResource deployment);

    /// <summary>Returns the files of an earlier run; null if there are none.</summary>
    Task<KeptData?> FindKeptDataAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken);

    /// <summary>Assigns addresses to the nodes, and creates everything that they need before they start.</summary>
    /// <exception cref="InvalidOperationException">This machine does not meet a requirement. The message explains what to do.</exception>
    Task<NodeLayout> PrepareAsync(RedisDeploymentResource deployment, CancellationToken cancellationToken);

    /// <summary>Called when an instance of a node is running, possibly several times for the same instance.</summary>
    /// <exception cref="InvalidOperationException">The instance could not be connected to the other nodes.</exception>
    Task OnNodeStartedAsync(RedisNode node, string instance, CancellationToken cancellationToken);

    /// <summary>Kills an instance.</summary>
    /// <exception cref="InvalidOperationException">The instance does not exist.</exception>
    Task KillAsync(string instance, CancellationToken cancellationToken);

    /// <summary>Pauses an instance, which then keeps its connections but does not respond.</summary>
    /// <exception cref="InvalidOperationException">The instance does not exist.</exception>
    Task FreezeAsync(string instance, CancellationToken cancellationToken);

    /// <summary>Resumes a frozen instance.</summary>
    /// <exception cref="InvalidOperationException">The instance does not exist.</exception>
    Task UnfreezeAsync(string instance, CancellationToken cancellationToken);

    /// <summary>Gives this process access to one of an instance's directories, and returns the path on this machine.</summary>
    /// <param name="instance">The instance.</param>
    /// <param name="directory">The path on the instance.</param>
    /// <param name="copyTo">A directory on this machine, which the runtime can use for a copy.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="InvalidOperationException">The instance or the directory does not exist.</exception>
    Task<string> FilesAsync(string instance, string directory, string copyTo, CancellationToken cancellationToken);

    /// <summary>Removes everything that was created for a single run. Called after the application has stopped. Never throws.</summary>
    Task CleanUpAsync(RedisDeploymentResource deployment);
}
