using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.AppHost.Tests.Support;

/// <summary>Creates an application for a single test's resources, without the shop and the dashboard.</summary>
internal static class OwnModel
{
    public static IDistributedApplicationBuilder Create(string mode)
        => DistributedApplication.CreateBuilder(new DistributedApplicationOptions
    {
        // The AppHost assembly contains the path of the orchestrator.
        AssemblyName = "AppHost",
        DisableDashboard = true,
        // Waits until all resources have been cleaned up. Otherwise, containers and processes from this test could affect the next one.
        Args = [$"--Redis:Mode={mode}", "--DcpPublisher:WaitForResourceCleanup=true"],
    });

    /// <summary>Creates a service in this process, with the settings that a project gets from <c>WithReference</c>.</summary>
    public static async Task<HostApplicationBuilder> CreateServiceAsync(
        DistributedApplication app,
        string resource,
        CancellationToken cancellationToken)
    {
        var service = Host.CreateEmptyApplicationBuilder(new() { EnvironmentName = Environments.Development });
        service.Configuration[$"ConnectionStrings:{resource}"] = await app.GetConnectionStringAsync(resource, cancellationToken);
        var model = app.Services.GetRequiredService<DistributedApplicationModel>();
        var deployment = model.Resources.Single(r => r.Name == resource) as RedisDeploymentResource;
        service.Configuration[$"{resource}_ENDPOINTMAP"] = deployment?.EndpointMap;
        return service;
    }
}
