using Aspire.Hosting.ApplicationModel;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>Provides a user's password, which is derived from the deployment's secret.</summary>
internal sealed class UserPasswordReference(ParameterResource secret, string user)
    : IValueProvider, IManifestExpressionProvider
{
    public string ValueExpression => $"{{{secret.Name}.{user}}}";

    public async ValueTask<string?> GetValueAsync(CancellationToken cancellationToken = default)
    {
        var value = await secret.GetValueAsync(cancellationToken);
        return new DeploymentUsers(value!).PasswordOf(user);
    }
}
