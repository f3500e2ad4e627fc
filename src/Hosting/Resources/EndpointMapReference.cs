using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Resources;

/// <summary>
/// Provides a map from the addresses that Sentinels and cluster nodes report to the published ports on this machine, such as
/// <c>10.0.0.10:6379=127.0.0.1:31001,...</c>. Services get the map in the variable <c>NAME_ENDPOINTMAP</c>, and <c>EndpointMap.Parse</c>
/// reads it.
/// </summary>
internal sealed class EndpointMapReference(RedisDeploymentResource deployment)
    : IValueProvider, IManifestExpressionProvider
{
    public string ValueExpression => $"{{{deployment.Name}.endpointMap}}";

    public async ValueTask<string?> GetValueAsync(CancellationToken cancellationToken = default)
    {
        await deployment.WaitForLayoutAsync(cancellationToken);
        return deployment.EndpointMap;
    }
}
