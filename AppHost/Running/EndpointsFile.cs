using System.Text.Json;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.AppHost;

/// <summary>
/// Once all services are healthy, writes their addresses to <c>endpoints.env</c>, and the text to print to <c>started.txt</c>.
/// Deletes the files when the shop stops.
/// </summary>
internal sealed class EndpointsFile(
    string directory,
    IResourceBuilder<IResourceWithConnectionString> redis,
    ShopKeys keys,
    bool printsMessage,
    ResourceNotificationService notifications) : BackgroundService
{
    private readonly IDistributedApplicationBuilder _builder = redis.ApplicationBuilder;
    private readonly Dictionary<string, string?> _values = [];

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await AddServicesAsync(new Shop(_builder), suffix: "", stoppingToken);
        var connectionString = await redis.Resource.GetConnectionStringAsync(stoppingToken);
        if (redis.FindRegions() is { } regions)
        {
            await AddServicesAsync(new Shop(_builder, ShopRegionsExtensions.StandbySuffix), "_STANDBY", stoppingToken);
            await WaitUntilHealthyAsync(regions.Resource, stoppingToken);

            // The file for eng/region contains the servers of both regions, and their users with all permissions.
            var settings = await regions.ControlSettingsAsync(stoppingToken);
            Write("regions.json", JsonSerializer.Serialize(settings), stoppingToken);
            connectionString = settings["Regions:Regions:0:ConnectionString"];
        }
        AddRedis(ConfigurationOptions.Parse(connectionString!, ignoreUnknown: true));
        _values["REDIS_ENDPOINTMAP"] = await FindEndpointMapAsync(stoppingToken);
        _values["DASHBOARD_URL"] = _builder.HasDashboard() ? FindDashboardUrl() : null;
        _values["OPERATOR_KEY"] = await keys.Operator.Resource.GetValueAsync(stoppingToken);
        _values["METRICS_KEY"] = await keys.Metrics.Resource.GetValueAsync(stoppingToken);
        _values["MAIL_DIR"] = Path.Combine(directory, "mail");

        var message = StartMessage.Create(_values);
        Write("started.txt", message, stoppingToken);
        // This file comes last, because scripts wait for it and then read the others.
        var lines = _values.Select(pair => $"{pair.Key}={QuoteForShell(pair.Value ?? string.Empty)}\n");
        Write("endpoints.env", string.Concat(lines), stoppingToken);
        if (printsMessage)
        {
            Console.Write(message);
        }
    }

    private static string QuoteForShell(string value)
    {
        if (value.All(c => char.IsAsciiLetterOrDigit(c) || "_-./:,@%+=".Contains(c, StringComparison.Ordinal)))
        {
            return value;
        }
        var escaped = value.Replace("'", @"'\''", StringComparison.Ordinal);
        return $"'{escaped}'";
    }

    private async Task AddServicesAsync(Shop shop, string suffix, CancellationToken cancellationToken)
    {
        foreach (var (service, project) in shop.Services)
        {
            await WaitUntilHealthyAsync(project.Resource, cancellationToken);
            _values[$"{service.User.ToUpperInvariant()}_URL{suffix}"] = shop.UrlOf(service);
        }
        _values[$"PAGE_URL{suffix}"] = $"{shop.UrlOf(ShopService.Orders)}/";
    }

    private async Task WaitUntilHealthyAsync(IResource resource, CancellationToken cancellationToken)
    {
        await notifications.WaitForResourceHealthyAsync(resource.Name, WaitBehavior.WaitOnResourceUnavailable, cancellationToken);
        // ./run finds this line in the log, and shows it.
        Console.WriteLine($"{resource.Name} is healthy");
    }

    /// <summary>Adds the settings for redis-cli and eng/doctor.</summary>
    private void AddRedis(ConfigurationOptions connection)
    {
        var addresses = string.Join(',', connection.EndPoints.Select(EndPointCollection.ToString));
        _values["SENTINELS"] = redis.Resource is RedisSentinelResource ? addresses : null;
        _values["CLUSTER_NODES"] = redis.Resource is RedisClusterResource ? addresses : null;
        _values["REDIS_ADDRESS"] = redis.Resource is RedisResource ? addresses : null;
        _values["REDIS_USES_TLS"] = connection.Ssl ? "true" : null;
        _values["REDIS_SERVICE"] = connection.ServiceName;
        _values["REDIS_USER"] = connection.User ?? "default";
        _values["REDIS_PASSWORD"] = connection.Password;
        _values["REDIS_CA_FILE"] = (redis.Resource as RedisDeploymentResource)?.CaFile;
    }

    /// <summary>Returns the addresses at which this machine reaches the nodes if they run in containers; otherwise, null.</summary>
    private async Task<string?> FindEndpointMapAsync(CancellationToken cancellationToken)
    {
        var map = redis.Resource.GetConnectionProperties().FirstOrDefault(property => property.Key == "EndpointMap").Value;
        return map is null ? null : await map.GetValueAsync(cancellationToken);
    }

    /// <summary>Returns the dashboard's URL, with a login token if the dashboard requires one.</summary>
    private string FindDashboardUrl()
    {
        // Does not use the setting, because with random ports, the dashboard listens on another port.
        var dashboard = _builder.Resources
            .OfType<IResourceWithEndpoints>()
            .First(resource => resource.Name == "aspire-dashboard");
        var url = dashboard.GetEndpoints().First(endpoint => endpoint.EndpointName is "http" or "https").Url;
        var token = _builder.Configuration["AppHost:BrowserToken"];
        return string.IsNullOrEmpty(token) ? url : $"{url}/login?t={token}";
    }

    /// <summary>Writes a file that only its owner may read. Scripts wait for it, so it appears only when it is complete.</summary>
    private void Write(string name, string text, CancellationToken stoppingToken)
    {
        var path = Path.Combine(directory, name);
        var create = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
        {
            create.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }
        File.Delete($"{path}.new");
        using (var file = new StreamWriter($"{path}.new", create))
        {
            file.Write(text);
        }
        File.Move($"{path}.new", path, overwrite: true);
        stoppingToken.Register(() => File.Delete(path));
    }
}
