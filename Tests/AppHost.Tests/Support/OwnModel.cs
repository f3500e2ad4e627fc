using Aspire.Hosting;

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
}
