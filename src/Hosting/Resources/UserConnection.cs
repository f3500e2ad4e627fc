using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>
/// The connection of a single Redis user to a deployment. This resource is not part of the application model. The resource has the
/// deployment's name, so that the connection string gets the same name.
/// </summary>
/// <param name="deployment">The deployment.</param>
/// <param name="user">The name of the user.</param>
/// <param name="published">The connection string that the operator provides in publish mode; null in run mode.</param>
internal sealed class UserConnection(
    RedisDeploymentResource deployment,
    string user,
    IResourceWithConnectionString? published)
    : Resource(deployment.Name), IResourceWithConnectionString
{
    public ReferenceExpression ConnectionStringExpression
        => published?.ConnectionStringExpression ?? deployment.ConnectionStringFor(user);

    // The default would refer to the connection string of the deployment, which has the same name.
    string IManifestExpressionProvider.ValueExpression => ConnectionStringExpression.ValueExpression;

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties()
        => published is null ? deployment.BuildConnectionProperties(user) : [];
}
