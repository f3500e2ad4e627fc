using Aspire.Hosting.ApplicationModel;

namespace AspireRedis.Hosting.Rows;

/// <summary>Marks a service that has a page for operators.</summary>
internal sealed record OperatorPageLink(EndpointReference Endpoint, string Path) : IResourceAnnotation
{
    /// <summary>Returns the URL of the page of a service that uses a Redis resource; null if there is none.</summary>
    public static string? Find(IEnumerable<IResource> resources, IResource redis)
    {
        var page = resources
            .Where(UsesRedis)
            .SelectMany(service => service.Annotations.OfType<OperatorPageLink>())
            .FirstOrDefault(link => link.Endpoint.IsAllocated);
        return page is null ? null : page.Endpoint.Url + page.Path;

        // Compares names, because AsUser returns another resource with the name of the deployment.
        bool UsesRedis(IResource service) => service.Annotations
            .OfType<ResourceRelationshipAnnotation>()
            .Any(relationship => relationship.Resource.Name == redis.Name);
    }
}
