using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Health;

/// <summary>The state of a resource that has no process of its own, as the dashboard shows it.</summary>
/// <param name="outage">
/// A short reason why clients cannot use the resource; null if they can. Not shown until the resource has been usable.
/// </param>
internal sealed class DeploymentStatus(string? outage)
{
    /// <summary>Gets the properties, in the order in which the dashboard shows them.</summary>
    public List<ResourcePropertySnapshot> Properties { get; } = [];

    /// <summary>Gets the content of the URLs column.</summary>
    public List<UrlSnapshot> Urls { get; } = [];

    /// <summary>Adds a property that the dashboard shows by default.</summary>
    public void Show(string name, string displayName, object? value)
        => Properties.Add(DashboardProperty.Highlighted(name, displayName, value));

    public CustomResourceSnapshot ApplyTo(CustomResourceSnapshot snapshot) => snapshot.With([.. Properties]) with
    {
        State = NextState(snapshot.State),
        Urls = [.. Urls],
    };

    // While a resource is healthy, Aspire runs its health check only every 30 seconds. Any state other than Running makes Aspire run
    // the check immediately.
    private ResourceStateSnapshot NextState(ResourceStateSnapshot? current)
    {
        if (outage is null)
        {
            return new(KnownResourceStates.Running, null);
        }

        var wasUsable = current?.Text == KnownResourceStates.Running || current?.Style == KnownResourceStateStyles.Error;
        return wasUsable ? new(outage, KnownResourceStateStyles.Error) : new(KnownResourceStates.Starting, null);
    }
}
