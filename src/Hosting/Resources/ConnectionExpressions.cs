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
}
