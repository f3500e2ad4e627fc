using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting;

/// <summary>A group of Redis nodes that clients use together. Each node is also a separate resource.</summary>
public abstract class RedisDeploymentResource : Resource, IResourceWithConnectionString, IResourceWithWaitSupport
{
    private static readonly RedisUser s_appHostUser = new("aspire-apphost", DeploymentUsers.ApplicationRules);

    private readonly TaskCompletionSource<NodeLayout> _layout =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private protected RedisDeploymentResource(string name, INodeRuntime runtime)
        : base(name)
    {
        Runtime = runtime;
    }

    /// <summary>Gets the nodes, in the order in which they start for the first time.</summary>
    internal IReadOnlyList<IRedisNodeResource> Nodes { get; set; } = [];

    /// <summary>Gets the parameter with the password of all nodes; null in a region, where each user has its own.</summary>
    public ParameterResource? PasswordParameter { get; internal set; }

    /// <summary>Gets a value indicating whether all connections use TLS.</summary>
    public bool TlsEnabled { get; internal set; }

    /// <summary>
    /// Gets the path of the certificate authority's PEM file, for example for <c>redis-cli --tls --cacert</c>; null without TLS. The file
    /// exists while the application is running.
    /// </summary>
    public string? CaFile => Tls?.CaFile;

    /// <inheritdoc/>
    public ReferenceExpression ConnectionStringExpression
        => Published?.ConnectionStringExpression ?? ConnectionStringFor(null);

    /// <summary>Gets the connection string for the rows on the dashboard, which need no administrator's permissions.</summary>
    internal ReferenceExpression ConnectionStringOfAppHost
        => ConnectionStringFor(PasswordParameter is null ? null : s_appHostUser.Name);

    /// <summary>Gets or sets the connection string that replaces the nodes in publish mode; null in run mode.</summary>
    internal IResourceWithConnectionString? Published { get; set; }

    /// <summary>Gets or sets a value indicating whether the application's developer has chosen the password.</summary>
    internal bool HasGivenPassword { get; set; }

    /// <summary>Gets or sets the certificates from the application's developer; null if new ones are created at each start.</summary>
    internal RedisTls? GivenTls { get; set; }

    /// <summary>Gets the TLS settings; null for plain text. The files exist once the deployment has been prepared.</summary>
    internal RedisTls? Tls
    {
        get
        {
            if (!TlsEnabled)
            {
                return null;
            }

            var files = GivenTls ?? CertificateAuthority.FilesIn(Runtime.CertificateDirectory);
            return files with { DirectoryOnNodes = Runtime.CertificateDirectoryOnNodes };
        }
    }

    /// <summary>Gets the additional Redis users, which were added with <see cref="RedisDeploymentBuilderExtensions.WithUser"/>.</summary>
    internal IReadOnlyList<RedisUser> Users { get; set; } = [];

    /// <summary>Gets the secret from which the passwords of the users are derived; null if there is none.</summary>
    internal virtual ParameterResource? UserSecret => PasswordParameter;

    /// <summary>Gets the Redis user for services that do not select one; null if they use the password of all nodes.</summary>
    internal virtual string? DefaultUser => null;

    /// <summary>Gets or sets a value indicating whether the data and the roles are kept after the application has stopped.</summary>
    internal bool KeepsData { get; set; }

    /// <summary>Gets or sets the replicas that are in sync, including the one in the other region.</summary>
    internal IReadOnlyList<ReplicaInfo> InSync { get; set; } = [];

    /// <summary>Gets or sets the primary at the time of the command "Stop"; null if it is unknown, or a Sentinel has started since.</summary>
    internal RedisNode? PrimaryAtStop { get; set; }

    internal INodeRuntime Runtime { get; }

    /// <summary>Gets the resource type for the dashboard.</summary>
    internal abstract string TypeName { get; }

    /// <summary>
    /// Gets the names and initial roles of the nodes that the options require, in the order in which they start for the first time.
    /// </summary>
    internal abstract IEnumerable<(string Name, RedisRole Role)> NodeNames { get; }

    /// <summary>Gets a value indicating whether the nodes connect to each other.</summary>
    internal abstract bool NodesReachEachOther { get; }

    /// <summary>Gets the nodes, with the addresses at which they reach each other.</summary>
    /// <exception cref="InvalidOperationException">The application has not started yet, so the addresses are unknown.</exception>
    internal NodeLayout Layout => _layout.Task is { IsCompletedSuccessfully: true } known
        ? known.Result
        : throw new InvalidOperationException($"The addresses of {Name} are unknown until the application starts.");

    /// <summary>Gets an object that reads the state of the nodes from this machine.</summary>
    /// <exception cref="InvalidOperationException">The application has not started yet, so the addresses are unknown.</exception>
    internal abstract DeploymentProbe Probe { get; }

    /// <summary>
    /// Gets the value of <see cref="EndpointMapReference"/>; null if this machine reaches the nodes at their own addresses.
    /// </summary>
    internal string? EndpointMap => NodesReachEachOther && Runtime.HasOwnAddresses
        ? string.Join(',', Layout.Nodes.Select(node => $"{node.Address}={ReachedAt(node)}"))
        : null;

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties()
        => Published is null ? this.BuildConnectionProperties(null) : [];

    /// <summary>Returns the connection string for a user; null means the default user.</summary>
    internal abstract ReferenceExpression ConnectionStringFor(string? user);

    /// <summary>Creates the nodes with their final addresses and options.</summary>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <param name="busPort">Returns the cluster bus port for a node with the given name.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    internal abstract Task<NodeLayout> LayOutAsync(
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort,
        CancellationToken cancellationToken);

    internal void SetLayout(NodeLayout layout)
    {
        if (TlsEnabled && GivenTls is null)
        {
            DevelopmentCertificates.Write(Runtime.CertificateDirectory, layout.Nodes.Select(n => n.Host));
        }

        _layout.TrySetResult(layout);
    }

    internal void SetFailure(Exception reason) => _layout.TrySetException(reason);

    internal Task<NodeLayout> WaitForLayoutAsync(CancellationToken cancellationToken)
        => _layout.Task.WaitAsync(cancellationToken);

    /// <summary>Joins the started nodes into a cluster. Other deployments need no such step.</summary>
    internal virtual Task JoinNodesAsync(ILogger logger, CancellationToken stopping) => Task.CompletedTask;

    /// <summary>Removes everything that was created for this run. Called after the application has stopped.</summary>
    internal async Task CleanUpAsync()
    {
        if (TlsEnabled && GivenTls is null)
        {
            DevelopmentCertificates.Delete(Runtime.CertificateDirectory);
        }

        await Runtime.CleanUpAsync(this);
    }

    internal IRedisNodeResource ResourceOf(RedisNode node) => Nodes.First(n => n.NodeName == node.Name);

    internal RedisNode NodeOf(IRedisNodeResource resource) => Layout.Nodes.First(n => n.Name == resource.NodeName);

    internal string GetResourceName(RedisNode node) => ResourceOf(node).Name;

    /// <summary>Creates the resource name for a new node, such as <c>cache-1</c> or <c>cache-sentinel-1</c>.</summary>
    internal string CreateResourceName(string nodeName)
        => nodeName.Split('-') is ["redis" or "lock", var number] ? $"{Name}-{number}" : $"{Name}-{nodeName}";

    /// <summary>Returns the address at which this machine reaches a node.</summary>
    internal RedisAddress ReachedAt(RedisNode node) => new("127.0.0.1", ResourceOf(node).HostPort());

    /// <summary>Adds the values to the options that are known only after the application has started.</summary>
    private protected async Task<T> CompleteAsync<T>(T options, CancellationToken cancellationToken)
        where T : RedisNodeOptions
        => options with
        {
            Password = PasswordParameter is null ? null : await PasswordParameter.GetValueAsync(cancellationToken),
            ServiceUsers = PasswordParameter is null ? Users : [.. Users, s_appHostUser],
            Tls = Tls,
            Bind = Runtime.HasOwnAddresses ? "* -::*" : null,
        };
}
