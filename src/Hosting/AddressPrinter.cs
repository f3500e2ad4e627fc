using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Hosting.Rows;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Hosting;

/// <summary>Waits until the processes and containers of an AppHost have started, and prints their HTTP addresses.</summary>
internal sealed class AddressPrinter(
    DistributedApplicationModel model,
    ResourceNotificationService notifications,
    IConfiguration configuration) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var started = model.Resources
            .Where(resource => resource is IComputeResource && !resource.HasAnnotationOfType<ExplicitStartupAnnotation>())
            .ToList();
        await Task.WhenAll(started.Select(resource => WaitForStartAsync(resource, stoppingToken)));

        var addresses = started.OfType<IResourceWithEndpoints>().SelectMany(AddressesOf).ToList();
        var width = addresses.Select(address => address.Name.Length).DefaultIfEmpty().Max();
        var lines = addresses.Select(address => $"    {address.Name.PadRight(width)}  {address.Url}");
        Console.Write($"""

              The application is running.

            {string.Join(Environment.NewLine, lines)}

              Press Ctrl+C to stop it.

            """);
    }

    // A resource that only prepares the others, such as a build, ends with the exit code 0.
    private static bool IsReady(CustomResourceSnapshot snapshot)
        => snapshot.HealthStatus == HealthStatus.Healthy || (snapshot.IsStopped() && snapshot.ExitCode == 0);

    private static bool HasFailed(CustomResourceSnapshot snapshot)
    {
        if (snapshot.State?.Text == KnownResourceStates.FailedToStart)
        {
            return true;
        }

        // Aspire can report the exit code later than the state.
        return snapshot.IsStopped() && snapshot.ExitCode is not (null or 0);
    }

    private async Task WaitForStartAsync(IResource resource, CancellationToken stoppingToken)
    {
        var first = await notifications.WaitForResourceAsync(
            resource.Name, update => IsReady(update.Snapshot) || HasFailed(update.Snapshot), stoppingToken);
        if (IsReady(first.Snapshot))
        {
            return;
        }

        Console.Error.WriteLine($"AppHost: error: {resource.Name} did not start. See its console log on the dashboard.");

        // The user can start it again from the dashboard.
        await notifications.WaitForResourceAsync(resource.Name, update => IsReady(update.Snapshot), stoppingToken);
    }

    private IEnumerable<Address> AddressesOf(IResourceWithEndpoints resource)
    {
        var endpoint = resource.GetEndpoints().FirstOrDefault(other => other is { EndpointName: "http" or "https", IsAllocated: true });
        if (endpoint is null)
        {
            yield break;
        }

        if (resource.Name == "aspire-dashboard")
        {
            var token = configuration["AppHost:BrowserToken"];
            yield return new Address("Dashboard", string.IsNullOrEmpty(token) ? endpoint.Url : $"{endpoint.Url}/login?t={token}");
            yield break;
        }

        yield return new Address(resource.Name, endpoint.Url);
        foreach (var page in resource.Annotations.OfType<OperatorPageLink>())
        {
            yield return new Address("Operations", page.Endpoint.Url + page.Path);
        }
    }

    private sealed record Address(string Name, string Url);
}
