using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>Builds the connection strings and properties that services receive for a deployment.</summary>
internal static class ConnectionExpressions
{
    /// <summary>Returns a connection string that lists the given nodes, with credentials and TLS settings if there are any.</summary>
    public static ReferenceExpression BuildConnectionString(
        this RedisDeploymentResource deployment,
        IEnumerable<IRedisNodeResource> nodes,
        string suffix,
        string? user)
    {
        var builder = ListAddresses(nodes);
        builder.AppendLiteral(suffix);
        if ((user ?? deployment.DefaultUser) is { } name)
        {
            builder.AppendLiteral($",user={name},password=");
            builder.Append($"{new UserPasswordReference(deployment.UserSecret!, name)}");
        }
        else if (deployment.PasswordParameter is not null)
        {
            builder.Append($",password={deployment.PasswordParameter}");
        }

        if (deployment.Tls is { } tls)
        {
            builder.AppendLiteral(tls.Suffix);
        }

        return builder.Build();
    }

    public static IEnumerable<KeyValuePair<string, ReferenceExpression>> BuildConnectionProperties(
        this RedisDeploymentResource deployment,
        string? user)
    {
        foreach (var property in deployment.BuildAddressProperties(user))
        {
            yield return property;
        }

        if (user is not null)
        {
            yield return new("Username", ReferenceExpression.Create($"{user}"));
            yield return new("Password", ReferenceExpression.Create($"{new UserPasswordReference(deployment.UserSecret!, user)}"));
        }
        else if (deployment.PasswordParameter is not null)
        {
            yield return new("Password", ReferenceExpression.Create($"{deployment.PasswordParameter}"));
        }

        if (deployment.Tls is { IsTrustedAlready: false } tls)
        {
            yield return new("CaFile", ReferenceExpression.Create($"{tls.CaFile}"));
        }

        if (deployment.NodesReachEachOther && deployment.Runtime.HasOwnAddresses)
        {
            yield return new("EndpointMap", ReferenceExpression.Create($"{new EndpointMapReference(deployment)}"));
        }
    }

    /// <summary>Returns the properties with which a program in another language finds the primary.</summary>
    private static KeyValuePair<string, ReferenceExpression>[] BuildAddressProperties(this RedisDeploymentResource deployment, string? user)
    {
        if (deployment is not RedisSentinelResource { Options: var options })
        {
            return [];
        }

        if (options.Sentinels > 0)
        {
            var sentinels = deployment.Nodes.Where(node => node.FirstRole == RedisRole.Sentinel);
            return
            [
                new("Sentinels", ListAddresses(sentinels).Build()),
                new("ServiceName", ReferenceExpression.Create($"{options.ServiceName}")),
            ];
        }

        var server = deployment.Nodes.First(node => node.FirstRole == RedisRole.Primary);
        return
        [
            new("Host", ReferenceExpression.Create($"{HostOf(server)}")),
            new("Port", ReferenceExpression.Create($"{PortOf(server)}")),
            new("Uri", deployment.BuildUri(server, user)),
        ];
    }

    private static ReferenceExpression BuildUri(this RedisDeploymentResource deployment, IRedisNodeResource server, string? user)
    {
        var builder = new ReferenceExpressionBuilder();
        builder.AppendLiteral(deployment.TlsEnabled ? "rediss://" : "redis://");
        if (user is not null)
        {
            builder.AppendLiteral($"{Uri.EscapeDataString(user)}:");
            builder.Append($"{new UserPasswordReference(deployment.UserSecret!, user):uri}@");
        }
        else if (deployment.PasswordParameter is not null)
        {
            builder.Append($":{deployment.PasswordParameter:uri}@");
        }

        builder.Append($"{HostOf(server)}:{PortOf(server)}");
        return builder.Build();
    }

    private static ReferenceExpressionBuilder ListAddresses(IEnumerable<IRedisNodeResource> nodes)
    {
        var builder = new ReferenceExpressionBuilder();
        foreach (var node in nodes)
        {
            if (!builder.IsEmpty)
            {
                builder.AppendLiteral(",");
            }

            builder.Append($"{HostOf(node)}:{PortOf(node)}");
        }

        return builder;
    }

    // Uses the IP address, because a host name can have several, and Redis listens on only one of them.
    private static EndpointReferenceExpression HostOf(IRedisNodeResource node) => node.PrimaryEndpoint.Property(EndpointProperty.IPV4Host);

    private static EndpointReferenceExpression PortOf(IRedisNodeResource node) => node.PrimaryEndpoint.Property(EndpointProperty.Port);
}
