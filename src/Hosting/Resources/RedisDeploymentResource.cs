using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting;

/// <summary>A group of Redis nodes that clients use together. Each node is also a separate resource.</summary>
public abstract class RedisDeploymentResource : Resource, IResourceWithConnectionString, IResourceWithWaitSupport
{
    private readonly TaskCompletionSource<NodeLayout> _layout =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private protected RedisDeploymentResource(string name, INodeRuntime runtime)
        : base(name)
    {
        Runtime = runtime;
        States = new NodeStates(runtime.InstanceProperty);
    }

    /// <summary>Gets the parameter with the password of all nodes; null if there is none.</summary>
    public ParameterResource? PasswordParameter { get; internal set; }

    /// <summary>Gets a value indicating whether all connections use TLS.</summary>
    public bool TlsEnabled { get; internal set; }

    /// <summary>
    /// Gets the path of the certificate authority's PEM file, for example for <c>redis-cli --tls --cacert</c>; null without TLS. The file
    /// exists while the application is running.
    /// </summary>
    public string? CaFile => Tls?.CaFile;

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

    /// <summary>Gets the nodes, in the order in which they start for the first time.</summary>
    public IReadOnlyList<IRedisNodeResource> Nodes { get; internal set; } = [];

    /// <inheritdoc/>
    public ReferenceExpression ConnectionStringExpression
        => Published?.ConnectionStringExpression ?? ConnectionStringFor(null);

    /// <summary>Gets or sets the connection string that replaces the nodes in publish mode; null in run mode.</summary>
    internal IResourceWithConnectionString? Published { get; set; }

    /// <summary>Gets the additional Redis users, which were added with <see cref="RedisDeploymentBuilderExtensions.WithUser"/>.</summary>
    internal IReadOnlyList<RedisUser> Users { get; set; } = [];

    internal INodeRuntime Runtime { get; }

    internal NodeStates States { get; }

    /// <summary>Gets or sets a value indicating whether the data and the roles are kept after the application has stopped.</summary>
    internal bool KeepsData { get; set; }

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

    /// <summary>Creates the nodes with their final addresses and options.</summary>
    /// <param name="place">Returns the address for a node with the given name and role.</param>
    /// <param name="busPort">Returns the cluster bus port for a node with the given name.</param>
    /// <param name="bind">The Redis setting <c>bind</c>; null for the node's address.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    internal abstract Task<NodeLayout> LayOutAsync(
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort,
        string? bind,
        CancellationToken cancellationToken);

    /// <summary>Completes the deployment after its nodes have started.</summary>
    internal virtual Task JoinAsync(ILogger logger, CancellationToken stopping) => Task.CompletedTask;

    /// <summary>Returns the password of all nodes; null if there is none.</summary>
    private protected async Task<string?> PasswordAsync(CancellationToken cancellationToken)
        => PasswordParameter is { } parameter ? await parameter.GetValueAsync(cancellationToken) : null;

    /// <summary>Gets the secret from which the passwords of the users are derived; null if there is none.</summary>
    internal virtual ParameterResource? UserSecret => PasswordParameter;

    /// <summary>Gets the Redis user for services that do not select one; null if they use the password of all nodes.</summary>
    private protected virtual string? DefaultUser => null;

    /// <summary>Returns the connection string for a user; null means the default user.</summary>
    internal abstract ReferenceExpression ConnectionStringFor(string? user);

    internal Task<NodeLayout> PreparedAsync(CancellationToken cancellationToken)
        => _layout.Task.WaitAsync(cancellationToken);

    internal void SetLayout(NodeLayout layout)
    {
        if (TlsEnabled && GivenTls is null)
        {
            DevelopmentCertificates.Write(Runtime.CertificateDirectory, layout.Nodes.Select(n => n.Host));
        }

        _layout.TrySetResult(layout);
    }

    /// <summary>Removes everything that was created for this run. Called after the application has stopped.</summary>
    internal async Task CleanUpAsync()
    {
        if (TlsEnabled && GivenTls is null)
        {
            DevelopmentCertificates.Delete(Runtime.CertificateDirectory);
        }

        await Runtime.CleanUpAsync(this);
    }

    internal void SetFailure(Exception reason) => _layout.TrySetException(reason);

    internal IRedisNodeResource ResourceOf(RedisNode node) => Nodes.First(n => n.NodeName == node.Name);

    /// <summary>Returns the name of a node's resource.</summary>
    internal string NameOf(RedisNode node) => ResourceOf(node).Name;

    /// <summary>Returns a name such as <c>cache-1</c> for a server, or <c>cache-sentinel-1</c> and <c>cache-shard-1-1</c>.</summary>
    internal string ResourceNameOf(string nodeName)
        => nodeName.Split('-') is ["redis" or "lock", var number] ? $"{Name}-{number}" : $"{Name}-{nodeName}";

    internal RedisNode NodeOf(IRedisNodeResource resource) => Layout.Nodes.First(n => n.Name == resource.NodeName);

    /// <summary>Returns the address at which this machine reaches a node.</summary>
    internal RedisAddress ReachedAt(RedisNode node) => Runtime.ReachedAt(ResourceOf(node), node);

    /// <summary>
    /// Gets the value of <see cref="EndpointMapReference"/>; null if this machine reaches the nodes at their own addresses.
    /// </summary>
    internal string? EndpointMap => NodesReachEachOther && Runtime.HasOwnAddresses
        ? string.Join(',', Layout.Nodes.Select(node => $"{node.Address}={ReachedAt(node)}"))
        : null;

    /// <summary>Returns a connection string that lists the given nodes, with credentials and TLS settings if there are any.</summary>
    private protected ReferenceExpression ListOf(IEnumerable<IRedisNodeResource> nodes, string suffix, string? user)
    {
        var builder = new ReferenceExpressionBuilder();
        foreach (var node in nodes)
        {
            if (!builder.IsEmpty)
            {
                builder.AppendLiteral(",");
            }

            // Uses the IP address, because a host name can have several, and Redis listens on only one of them.
            var host = node.PrimaryEndpoint.Property(EndpointProperty.IPV4Host);
            var port = node.PrimaryEndpoint.Property(EndpointProperty.Port);
            builder.Append($"{host}:{port}");
        }

        builder.AppendLiteral(suffix);
        if ((user ?? DefaultUser) is { } name)
        {
            builder.AppendLiteral($",user={name},password=");
            builder.Append($"{new UserPasswordReference(UserSecret!, name)}");
        }
        else if (PasswordParameter is not null)
        {
            builder.Append($",password={PasswordParameter}");
        }

        if (Tls is { } tls)
        {
            builder.AppendLiteral(tls.Suffix);
        }

        return builder.Build();
    }

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties()
        => Published is null ? ConnectionProperties(null) : [];

    internal IEnumerable<KeyValuePair<string, ReferenceExpression>> ConnectionProperties(string? user)
    {
        if (user is not null)
        {
            yield return new("Username", ReferenceExpression.Create($"{user}"));
            yield return new("Password", ReferenceExpression.Create($"{new UserPasswordReference(UserSecret!, user)}"));
        }
        else if (PasswordParameter is not null)
        {
            yield return new("Password", ReferenceExpression.Create($"{PasswordParameter}"));
        }

        if (Tls is { IsTrustedAlready: false } tls)
        {
            yield return new("CaFile", ReferenceExpression.Create($"{tls.CaFile}"));
        }

        if (NodesReachEachOther && Runtime.HasOwnAddresses)
        {
            yield return new("EndpointMap", ReferenceExpression.Create($"{new EndpointMapReference(this)}"));
        }
    }
}
