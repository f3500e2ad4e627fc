using System.Net.NetworkInformation;
using System.Reflection;
using Aspire.Hosting.Dotnet;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost;

/// <summary>Lets the shop share a developer's machine with other programs, and with a second attempt to start it.</summary>
internal static class LocalRun
{
    // Tests also build this model. They choose their own ports, and use their own folder or none.
    private static readonly bool s_isProgram = Assembly.GetEntryAssembly() == typeof(Shop).Assembly;

    /// <summary>Returns Aspire's options for a command line, which may contain <c>--no-dashboard</c>.</summary>
    public static DistributedApplicationOptions ParseOptions(string[] args)
    {
        return new DistributedApplicationOptions
        {
            // Aspire would interpret the argument after --no-dashboard as its value.
            Args = [.. args.Where(argument => argument != "--no-dashboard")],
            DisableDashboard = args.Contains("--no-dashboard"),
        };
    }

    public static bool HasDashboard(this IDistributedApplicationBuilder builder)
        => builder.Services.Any(service => service.ImplementationInstance is DistributedApplicationOptions { DisableDashboard: false });

    /// <summary>Stores a few products once the shop runs, unless it already has some.</summary>
    public static void AddSampleProducts(this IDistributedApplicationBuilder builder, ShopKeys keys)
    {
        if (s_isProgram && builder.ExecutionContext.IsRunMode)
        {
            new Shop(builder).SeedIfEmpty(keys);
        }
    }

    /// <summary>Avoids ports that are taken, puts the emails into <c>.run/mail</c>, and prints the shop's addresses.</summary>
    public static void AddLocalRun(
        this IDistributedApplicationBuilder builder,
        IResourceBuilder<IResourceWithConnectionString> redis,
        ShopKeys keys)
    {
        var isLocalRun = s_isProgram && builder.ExecutionContext.IsRunMode;
        // ./run has already acquired the lock, and prints the addresses itself.
        var isWithoutRunScript = isLocalRun && !builder.Configuration.GetValue<bool>("Run:IsLocked");
        if (isLocalRun)
        {
            builder.Configuration["Run:Directory"] ??= Path.GetFullPath("../.run", builder.AppHostDirectory);
            builder.AvoidTakenDashboardPorts();
            builder.AvoidTakenPorts();
        }
        if (isWithoutRunScript)
        {
            // The services keep the lock alive until the process ends.
            builder.Services.AddKeyedSingleton("run-lock", Lock(builder.Configuration["Run:Directory"]!));
        }
        if (builder.Configuration["Run:Directory"] is { Length: > 0 } directory)
        {
            var mail = Directory.CreateDirectory(Path.Combine(directory, "mail"));
            foreach (var project in builder.Resources.OfType<DotnetProjectResource>())
            {
                builder.CreateResourceBuilder(project).WithEnvironment("Mail__PickupFolder", mail.FullName);
            }
            builder.Services.AddHostedService(
                services => ActivatorUtilities.CreateInstance<EndpointsFile>(services, directory, redis, keys, isWithoutRunScript));
        }
        builder.Services.AddHostedService<ServicesStopFirst>();
    }

    /// <summary>Acquires the lock that prevents two runs in one folder. <c>./run</c> acquires the same lock before it builds.</summary>
    /// <exception cref="InvalidOperationException">Another run holds the lock.</exception>
    private static FileStream Lock(string directory)
    {
        var state = Path.Combine(Directory.CreateDirectory(directory).FullName, "state");
        try
        {
            var held = new FileStream(Path.Combine(directory, "lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            File.WriteAllText(state, $"running {Environment.ProcessId}\n");
            return held;
        }
        catch (IOException) when (File.Exists(state))
        {
            throw new InvalidOperationException(
                $"The shop is already running. To stop it, press Ctrl+C in its terminal or run 'kill {File.ReadAllText(state).Split()[1]}'.");
        }
    }

    /// <summary>Moves the dashboard to other ports if its usual ones are taken.</summary>
    private static void AvoidTakenDashboardPorts(this IDistributedApplicationBuilder builder)
    {
        string[] names =
        [
            "ASPNETCORE_URLS",
            "ASPIRE_DASHBOARD_OTLP_ENDPOINT_URL",
            "ASPIRE_RESOURCE_SERVICE_ENDPOINT_URL",
        ];
        foreach (var name in names)
        {
            if (Uri.TryCreate(builder.Configuration[name], UriKind.Absolute, out var url))
            {
                builder.Configuration[name] = $"{url.Scheme}://{url.Host}:{FreePortFrom(url.Port)}";
            }
        }
    }

    /// <summary>
    /// Lets Aspire choose a port for each service whose usual one is taken. Otherwise, its address would reach the other program.
    /// </summary>
    private static void AvoidTakenPorts(this IDistributedApplicationBuilder builder)
    {
        var endpoints = builder.Resources.SelectMany(resource => resource.Annotations.OfType<EndpointAnnotation>());
        foreach (var endpoint in endpoints)
        {
            if (endpoint is { UriScheme: "http", Port: { } port } && FreePortFrom(port) != port)
            {
                endpoint.Port = null;
            }
        }
    }

    private static int FreePortFrom(int port)
    {
        var listeners = IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners();
        return Enumerable.Range(port, 1000)
            .Except(listeners.Select(listener => listener.Port))
            .First();
    }
}
