using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that configure a Redis deployment in an Aspire application.</summary>
public static class RedisDeploymentBuilderExtensions
{
    /// <summary>Changes the options of the deployment.</summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="change">Receives the current options and returns the new ones.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">An option is invalid. The parameter name is the name of the option.</exception>
    public static IResourceBuilder<T> WithTopology<T>(
        this IResourceBuilder<T> builder,
        Func<RedisTopologyOptions, RedisTopologyOptions> change)
        where T : RedisTopologyResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(change);
        var options = change(builder.Resource.Options);
        options.Validate();
        builder.Resource.Options = options;
        RedisDeployments.Arrange(builder);
        return builder;
    }

    /// <summary>
    /// Sets the password of all nodes. By default, they get a generated password from the parameter <c>NAME-password</c>.
    /// </summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="password">
    /// The parameter with the password. It cannot contain white space or commas, nor semicolons for Redlock nodes.
    /// </param>
    /// <returns>The same builder.</returns>
    public static IResourceBuilder<T> WithPassword<T>(
        this IResourceBuilder<T> builder,
        IResourceBuilder<ParameterResource> password)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(password);
        builder.Resource.PasswordParameter = password.Resource;
        builder.Resource.HasGivenPassword = true;
        return builder;
    }

    /// <summary>
    /// Adds a Redis user with limited permissions to all nodes, including those in a second region. To make a service connect as this user,
    /// call <see cref="AsUser"/>. The user's password is derived from the deployment's password.
    /// </summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="name">The user name, which can contain letters, digits, <c>-</c> and <c>_</c>.</param>
    /// <param name="rules">The permissions in the format of <c>ACL SETUSER</c>, such as <c>~order:* +get +set</c>.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">The name or the rules are invalid, or the user already exists.</exception>
    public static IResourceBuilder<T> WithUser<T>(this IResourceBuilder<T> builder, string name, string rules)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        RedisDeploymentResource[] deployments = builder.Resource is RedisSentinelResource { Regions: { } regions }
            ? [regions.Active, regions.Standby]
            : [builder.Resource];
        foreach (var deployment in deployments)
        {
            IReadOnlyList<RedisUser> users = [.. deployment.Users, new RedisUser(name, rules)];
            if (RedisUser.FindProblem(users) is { } problem)
            {
                throw new ArgumentException($"The users of {deployment.Name} {problem}.", nameof(name));
            }

            deployment.Users = users;
        }

        return builder;
    }

    /// <summary>
    /// Returns a reference that makes a service connect as the given user: <c>api.WithReference(redis.AsUser("api")).WaitFor(redis)</c>.
    /// In a published application, the reference is the connection string <c>NAME-USER</c>, which you provide.
    /// </summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="user">The name of a user that was added with <see cref="WithUser"/>.</param>
    /// <returns>The reference to pass to <c>WithReference</c>.</returns>
    /// <exception cref="ArgumentException">The user does not exist.</exception>
    public static IResourceBuilder<IResourceWithConnectionString> AsUser<T>(
        this IResourceBuilder<T> builder,
        string user)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (!builder.Resource.Users.Any(u => u.Name == user))
        {
            throw new ArgumentException(
                $"{builder.Resource.Name} has no user '{user}'. Add it with WithUser.", nameof(user));
        }

        var application = builder.ApplicationBuilder;
        IResourceWithConnectionString? published = null;
        if (builder.Resource.Published is not null)
        {
            // Several services can share a user.
            var name = $"{builder.Resource.Name}-{user.Replace('_', '-')}";
            published = application.Resources.OfType<IResourceWithConnectionString>().FirstOrDefault(r => r.Name == name)
                ?? application.AddConnectionString(name).Resource;
        }

        return application.CreateResourceBuilder(new UserConnection(builder.Resource, user, published));
    }

    /// <summary>
    /// Keeps the data and the current roles for the next run. Containers store them in volumes, and processes store them in the AppHost's
    /// <c>obj</c> folder. Only one run at a time can use them.
    /// </summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="InvalidOperationException">
    /// The nodes are processes, and another program uses a port from the earlier run.
    /// </exception>
    public static IResourceBuilder<T> WithDataVolume<T>(this IResourceBuilder<T> builder)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Resource.KeepsData = builder.Resource.Published is null;
        RedisDeployments.Arrange(builder);
        return builder;
    }

    /// <summary>
    /// Enables TLS for all connections. The certificates are created each time the application starts, and are valid for seven days.
    /// </summary>
    /// <remarks>
    /// The connection string contains the path of the certificate authority's file (<c>ssl=true,sslCaFile=PATH</c>), which
    /// AspireRedis.AspNetCore supports. Other clients can read the path from the environment variable <c>NAME_CAFILE</c>.
    /// </remarks>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="InvalidOperationException">The deployment already has a standby region. Call this method earlier.</exception>
    public static IResourceBuilder<T> WithTls<T>(this IResourceBuilder<T> builder)
        where T : RedisDeploymentResource
        => SetTls(builder, given: null);

    /// <summary>Enables TLS for all connections, with your own certificates. The nodes read the files when they start.</summary>
    /// <param name="builder">The resource builder for the deployment.</param>
    /// <param name="certificateFile">
    /// The PEM file with the certificate for all nodes, which must be valid for servers and clients. A relative path is resolved from the
    /// AppHost's directory.
    /// </param>
    /// <param name="keyFile">The PEM file with the private key.</param>
    /// <param name="caFile">The PEM file with the certificate authority.</param>
    /// <param name="hostName">
    /// The host name that clients expect in the certificate (<c>sslHost</c>). Null, the default, means the node's address. Containers need
    /// a host name, because their addresses change at each start.
    /// </param>
    /// <returns>The same builder.</returns>
    /// <exception cref="FileNotFoundException">One of the files does not exist.</exception>
    /// <exception cref="InvalidOperationException">The deployment already has a standby region. Call this method earlier.</exception>
    public static IResourceBuilder<T> WithTls<T>(
        this IResourceBuilder<T> builder,
        string certificateFile,
        string keyFile,
        string caFile,
        string? hostName = null)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        var tls = new RedisTls(Resolve(certificateFile), Resolve(keyFile), Resolve(caFile)) { HostName = hostName };
        return SetTls(builder, tls);

        string Resolve(string file)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(file);
            var path = Path.GetFullPath(file, builder.ApplicationBuilder.AppHostDirectory);
            if (!File.Exists(path))
            {
                throw new FileNotFoundException($"The TLS file {path} does not exist.", path);
            }

            return path;
        }
    }

    private static IResourceBuilder<T> SetTls<T>(IResourceBuilder<T> builder, RedisTls? given)
        where T : RedisDeploymentResource
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (builder.Resource is RedisSentinelResource { Regions: not null })
        {
            throw new InvalidOperationException(
                $"{builder.Resource.Name} is already in a region. Call WithTls before WithStandbyRegion.");
        }

        builder.Resource.TlsEnabled = true;
        builder.Resource.GivenTls = given;
        RedisDeployments.Arrange(builder);
        return builder;
    }
}
