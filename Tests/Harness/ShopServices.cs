using System.Globalization;
using System.Security.Cryptography;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>
/// Defines the shop's services and their settings for tests that start them as plain processes. The AppHost defines the same for Aspire.
/// </summary>
public static class ShopServices
{
    public const string InventoryApi = "Inventory.Api";
    public const string OrdersApi = "Orders.Api";
    public const string NotificationsWorker = "Notifications.Worker";

    private const string Redis = "ConnectionStrings__redis";
    private const string ConnectionString = "__ConnectionString";
    private const string PasswordWord = "password=";

    private static readonly RedisUser[] s_redisUsers = [.. ShopService.All.Select(s => new RedisUser(s.User, $"{s.Rules}"))];

    /// <summary>Gets the password of the Redis user with all permissions.</summary>
    public static string RedisPassword { get; } = RandomNumberGenerator.GetHexString(32, lowercase: true);

    /// <summary>Adds a password and a Redis user for each of the shop's services to the options.</summary>
    public static RedisTopologyOptions ForShop(this RedisTopologyOptions options)
        => options with { Password = RedisPassword, ServiceUsers = s_redisUsers };

    /// <inheritdoc cref="ForShop(RedisTopologyOptions)"/>
    public static RedisClusterOptions ForShop(this RedisClusterOptions options)
        => options with { Password = RedisPassword, ServiceUsers = s_redisUsers };

    /// <summary>Returns the environment variables that all services share.</summary>
    /// <param name="redis">The connection string of the Redis user with all permissions.</param>
    /// <param name="orders">The addresses of all Orders.Api instances.</param>
    /// <param name="inventory">The addresses of all Inventory.Api instances.</param>
    /// <param name="mailDirectory">The directory in which the services store emails.</param>
    /// <param name="otlp">The OTLP endpoint for telemetry, or null to disable the export.</param>
    public static Dictionary<string, string?> Environment(
        string redis, IEnumerable<string> orders, IEnumerable<string> inventory, string mailDirectory, string? otlp = null)
    {
        var environment = new Dictionary<string, string?>
        {
            ["DOTNET_ENVIRONMENT"] = "Development",
            ["ASPNETCORE_ENVIRONMENT"] = "Development",
            [Redis] = redis,
            ["Mail__PickupFolder"] = mailDirectory,
            // Behind a SimulatedNetwork, services listen on 127.0.0.2.
            ["AllowedHosts"] = "localhost;127.0.0.1;127.0.0.2",
            ["Authentication__OperatorKey"] = ShopKeys.Operator,
            ["Authentication__ServiceKey"] = ShopKeys.Service,
            // All customers of a test have the same address, so they would share one limit for unpaid items.
            ["Reservations__MaxUnpaidShare"] = "1",
            // Null by default, because the exporter's retries would delay the shutdown if no collector is running.
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = otlp,
            ["OTEL_EXPORTER_OTLP_PROTOCOL"] = otlp is null ? null : "grpc",
        };
        AddInstances("orders-api", orders);
        AddInstances("inventory-api", inventory);
        return environment;

        void AddInstances(string service, IEnumerable<string> urls)
        {
            foreach (var (index, url) in urls.Index())
            {
                environment[$"services__{service}__http__{index}"] = url;
            }
        }
    }

    /// <summary>Switches the environment to production settings: services log only warnings and do not serve development pages.</summary>
    /// <param name="environment">The result of <see cref="Environment"/>.</param>
    public static void RunAsDeployed(IDictionary<string, string?> environment)
    {
        environment["DOTNET_ENVIRONMENT"] = environment["ASPNETCORE_ENVIRONMENT"] = "Production";
        environment["Logging__LogLevel__Default"] = "Warning";
    }

    /// <summary>Returns a URL with a free local port.</summary>
    public static string NewUrl() => string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{PortAllocator.Next()}");

    /// <summary>Returns the environment variables of one instance. The connection string uses the service's own Redis user.</summary>
    /// <param name="common">The result of <see cref="Environment"/>.</param>
    /// <param name="project">One of the project names above.</param>
    /// <param name="url">The URL that the instance listens on.</param>
    public static Dictionary<string, string?> OfInstance(IReadOnlyDictionary<string, string?> common, string project, string url)
    {
        var environment = new Dictionary<string, string?>(common)
        {
            ["ASPNETCORE_URLS"] = url,
            ["OTEL_SERVICE_NAME"] = project.ToLowerInvariant().Replace('.', '-'),
        };
        foreach (var (name, value) in common.Where(e => e.Value is not null
            && (e.Key == Redis || e.Key.EndsWith(ConnectionString, StringComparison.Ordinal))))
        {
            environment[name] = AsUser(value!, project);
        }
        return environment;
    }

    /// <summary>
    /// Returns the connection string with the service's own Redis user. Returns it unchanged if it has no password or already specifies a
    /// user.
    /// </summary>
    /// <param name="redis">The connection string of the Redis user with all permissions.</param>
    /// <param name="project">One of the project names above.</param>
    private static string AsUser(string redis, string project)
        => redis.Contains(",user=", StringComparison.Ordinal) ? redis
            : string.Concat(redis.Split(',').Select((word, i) => i == 0 ? word
                : !word.StartsWith(PasswordWord, StringComparison.Ordinal) ? $",{word}"
                : new DeploymentUsers(word[PasswordWord.Length..]).LoginOf(ShopService.All.Single(s => s.Project == project).User).Suffix));
}
