using System.Reflection;
using AspireRedis.AppHost;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

// Tests also build this model. They choose their own ports, use their own folder or none, and need exceptions instead of messages.
var isProgram = Assembly.GetEntryAssembly() == typeof(Shop).Assembly;
if (isProgram)
{
    LocalRun.AvoidTakenDashboardPorts();
}
var withDashboard = !args.Contains("--no-dashboard");
// Aspire would interpret the argument after --no-dashboard as its value.
var builder = DistributedApplication.CreateBuilder(new DistributedApplicationOptions
{
    Args = [.. args.Where(argument => argument != "--no-dashboard")],
    DisableDashboard = !withDashboard,
});
try
{
    var redis = builder.AddShopRedis();
    var regions = builder.AddShopRegions(redis);
    var keys = ShopKeys.Add(builder);
    var shop = new Shop(builder, keys);
    var projects = shop.Services.Values.ToList();
    Shop? standby = null;
    if (regions is null)
    {
        shop.Use(redis);
    }
    else
    {
        standby = new Shop(builder, keys, ShopRegionsExtensions.StandbyRegion);
        standby.Use(regions, standby: true);
        shop.Use(regions, standby: false);
        projects.AddRange(standby.Services.Values);
        projects.AddRange(builder.AddRegionAgents(regions));
    }
    shop.AddCommands(keys);

    foreach (var project in projects)
    {
        // The services use plain HTTP here. Without this call, Aspire warns about an untrusted developer certificate at each start.
        project.WithoutHttpsCertificate();
        project.WithHttpHealthCheck("/health");
        project.WithEnvironment("Authentication__OperatorKey", keys.Operator);
        if (!withDashboard)
        {
            // Otherwise, the exporter's retries would delay the shutdown.
            project.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", "");
        }
    }

    var isLocalRun = isProgram && builder.ExecutionContext.IsRunMode;
    // ./run has already acquired the lock, and prints the addresses itself.
    var isAlone = isLocalRun && !builder.Configuration.GetValue<bool>("Run:IsLocked");
    if (isLocalRun)
    {
        builder.Configuration["Run:Directory"] ??= Path.GetFullPath("../.run", builder.AppHostDirectory);
        builder.AvoidTakenPorts();
        shop.SeedIfEmpty(keys);
    }
    using var runLock = isAlone ? LocalRun.Lock(builder.Configuration["Run:Directory"]!) : null;
    builder.WriteEndpointsFile(redis, shop, keys, regions, standby, withDashboard, printsMessage: isAlone);
    builder.Services.AddHostedService<ServicesStopFirst>();
    builder.Build().Run();
    return 0;
}
catch (InvalidOperationException e) when (isProgram)
{
    Console.Error.WriteLine($"AppHost: error: {e.Message}");
    return 1;
}
