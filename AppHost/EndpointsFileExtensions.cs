using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AppHost;

/// <summary>
/// Writes files to the folder in the setting <c>Run:Directory</c>. Emails go to the subfolder <c>mail</c>. While all services are healthy,
/// <c>endpoints.env</c> contains the addresses, and <c>started.txt</c> contains the text to print. Does nothing if the setting is missing.
/// </summary>
internal static class EndpointsFileExtensions
{
    public static void WriteEndpointsFile(
        this IDistributedApplicationBuilder builder,
        IResourceBuilder<IResourceWithConnectionString> redis,
        ShopKeys keys,
        bool printsMessage)
    {
        if (builder.Configuration["Run:Directory"] is not { Length: > 0 } directory)
        {
            return;
        }
        var path = Path.Combine(directory, "endpoints.env");
        var message = Path.Combine(directory, "started.txt");
        var control = Path.Combine(directory, "regions.json");
        var mail = Path.Combine(directory, "mail");
        Directory.CreateDirectory(mail);
        var regions = redis.FindRegions();
        var shop = new Shop(builder);
        var standby = regions is null ? null : new Shop(builder, ShopRegionsExtensions.StandbySuffix);
        Shop[] shops = standby is null ? [shop] : [shop, standby];
        foreach (var one in shops)
        {
            one.Services[ShopService.Notifications].WithEnvironment("Mail__PickupFolder", mail);
        }
        var deployment = redis.Resource as RedisSentinelResource;
        var cluster = redis.Resource as RedisClusterResource;

        builder.Eventing.Subscribe<AfterResourcesCreatedEvent>((@event, cancellationToken) =>
        {
            var lifetime = @event.Services.GetRequiredService<IHostApplicationLifetime>();
            lifetime.ApplicationStopping.Register(() => Array.ForEach([path, message, control], File.Delete));
            // Not awaited, because the resources are only starting now.
            _ = WriteWhenHealthyAsync(@event.Services, lifetime.ApplicationStopping);
            return Task.CompletedTask;
        });

        async Task WriteWhenHealthyAsync(IServiceProvider services, CancellationToken stopping)
        {
            try
            {
                var resources = shops
                    .SelectMany(one => one.Services.Values)
                    .Select(service => service.Resource)
                    .ToList<IResource>();
                resources.Add(regions is null ? redis.Resource : regions.Resource);
                var notifications = services.GetRequiredService<ResourceNotificationService>();
                await Task.WhenAll(resources.Select(resource => ReportWhenHealthyAsync(notifications, resource.Name, stopping)));
                List<(string Name, string Value)> endpoints =
                [
                    .. UrlsOf(shop, ""),
                    ("DASHBOARD_URL", builder.HasDashboard() ? DashboardUrl(services) : ""),
                    ("OPERATOR_KEY", await keys.Operator.Resource.GetValueAsync(stopping) ?? ""),
                    ("MAIL_DIR", mail),
                    ("SENTINELS", AddressesOf(deployment, RedisRole.Sentinel)),
                    ("REDIS_SERVICE", deployment?.Options.ServiceName ?? ""),
                    ("CLUSTER_NODES", AddressesOf(cluster, RedisRole.Primary, RedisRole.Replica)),
                    ("LOCK_NODES", AddressesOf(regions?.Resource.Witnesses, RedisRole.LockNode)),
                    ("REDIS_CA_FILE", (redis.Resource as RedisDeploymentResource)?.CaFile ?? ""),
                    .. await LoginsAsync(redis, regions, stopping),
                ];
                if (regions is not null && standby is not null)
                {
                    // The file for eng/region contains the Redis users with all permissions.
                    var settings = await regions.ControlSettingsAsync(stopping);
                    LocalRun.WritePrivateFile(control, JsonSerializer.Serialize(settings));
                    endpoints.AddRange(UrlsOf(standby, "_STANDBY"));
                    endpoints.Add(("SENTINELS_STANDBY", AddressesOf(regions.Resource.Standby, RedisRole.Sentinel)));
                    endpoints.Add(("REDIS_SERVICE_STANDBY", regions.Resource.Standby.Options.ServiceName));
                }
                var text = StartMessage.Create(endpoints.ToDictionary());
                await File.WriteAllTextAsync(message, text, stopping);
                // This file comes last, because scripts wait for it and then read the others. The values are quoted for a POSIX shell.
                var lines = endpoints.Select(endpoint => $"{endpoint.Name}={Quote(endpoint.Value)}\n");
                LocalRun.WritePrivateFile(path, string.Concat(lines));
                if (printsMessage)
                {
                    Console.Write(text);
                }
            }
            catch (OperationCanceledException)
            {
                // The AppHost stopped before all services were healthy.
            }
            catch (Exception e)
            {
                services.GetRequiredService<ILoggerFactory>().CreateLogger("EndpointsFile")
                    .LogError(e, "Could not write the endpoints file {Path}.", path);
            }
        }
    }

    /// <summary>Quotes a value for use in a POSIX shell.</summary>
    public static string Quote(string value)
    {
        if (value.All(c => char.IsAsciiLetterOrDigit(c) || "_-./:,@%+=".Contains(c, StringComparison.Ordinal)))
        {
            return value;
        }
        var escaped = value.Replace("'", @"'\''", StringComparison.Ordinal);
        return $"'{escaped}'";
    }

    private static async Task ReportWhenHealthyAsync(
        ResourceNotificationService notifications,
        string name,
        CancellationToken stopping)
    {
        await notifications.WaitForResourceHealthyAsync(name, WaitBehavior.WaitOnResourceUnavailable, stopping);
        // ./run finds this line in the log, and shows it.
        Console.WriteLine($"{name} is healthy");
    }

    private static IEnumerable<(string, string)> UrlsOf(Shop shop, string suffix)
    {
        yield return ($"PAGE_URL{suffix}", $"{shop.UrlOf(ShopService.Orders)}/");
        foreach (var service in ShopService.All)
        {
            yield return ($"{service.User.ToUpperInvariant()}_URL{suffix}", shop.UrlOf(service));
        }
    }

    /// <summary>Returns the name and password of the Redis user with all permissions, for redis-cli and operators' tools.</summary>
    private static async Task<IEnumerable<(string, string)>> LoginsAsync(
        IResourceBuilder<IResourceWithConnectionString> redis,
        IResourceBuilder<RedisRegionsResource>? regions,
        CancellationToken cancellationToken)
    {
        if (regions is null)
        {
            var connection = await redis.Resource.GetConnectionStringAsync(cancellationToken);
            return [("REDIS_USER", "default"), ("REDIS_PASSWORD", Setting("password=", connection))];
        }
        var settings = await regions.ControlSettingsAsync(cancellationToken);
        return
        [
            ("REDIS_USER", Setting("user=", settings["Regions:Regions:0:ConnectionString"])),
            ("REDIS_PASSWORD", Setting("password=", settings["Regions:Regions:0:ConnectionString"])),
            ("REDIS_PASSWORD_STANDBY", Setting("password=", settings["Regions:Regions:1:ConnectionString"])),
            ("LOCK_PASSWORD", await regions.Resource.Witnesses.PasswordParameter!.GetValueAsync(cancellationToken) ?? ""),
        ];

        static string Setting(string prefix, string? connectionString)
        {
            var settings = connectionString!.Split(',');
            var setting = settings.First(word => word.StartsWith(prefix, StringComparison.Ordinal));
            return setting[prefix.Length..];
        }
    }

    private static string AddressesOf(RedisDeploymentResource? deployment, params RedisRole[] roles)
    {
        if (deployment is null)
        {
            return "";
        }
        var addresses = deployment.Nodes
            .Where(node => roles.Contains(node.FirstRole))
            .Select(node => $"127.0.0.1:{node.PrimaryEndpoint.Port}");
        return string.Join(',', addresses);
    }

    /// <summary>Returns the dashboard's URL with a login token. Without a token if the dashboard allows anonymous access.</summary>
    private static string DashboardUrl(IServiceProvider services)
    {
        // Does not use the setting, because with random ports, the dashboard listens on another port.
        var model = services.GetRequiredService<DistributedApplicationModel>();
        var dashboard = model.Resources
            .OfType<IResourceWithEndpoints>()
            .First(resource => resource.Name == "aspire-dashboard");
        var url = dashboard.GetEndpoints().First(endpoint => endpoint.EndpointName is "http" or "https").Url;
        var token = services.GetRequiredService<IConfiguration>()["AppHost:BrowserToken"];
        return string.IsNullOrEmpty(token) ? url : $"{url}/login?t={token}";
    }
}
