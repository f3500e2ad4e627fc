using System.Globalization;
using System.Security.Cryptography;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.Harness;

/// <summary>Defines the names of the shop's services, and their Redis users.</summary>
public static class ShopServices
{
    public const string InventoryApi = "Inventory.Api";
    public const string OrdersApi = "Orders.Api";
    public const string NotificationsWorker = "Notifications.Worker";

    private static readonly RedisUser[] s_redisUsers = [.. ShopService.All.Select(s => new RedisUser(s.User, $"{s.Rules}"))];

    /// <summary>Gets the password of the Redis user with all permissions.</summary>
    public static string RedisPassword { get; } = RandomNumberGenerator.GetHexString(32, lowercase: true);

    /// <summary>Adds a password and a Redis user for each of the shop's services to the options.</summary>
    public static RedisTopologyOptions ForShop(this RedisTopologyOptions options)
        => options with { Password = RedisPassword, ServiceUsers = s_redisUsers };

    /// <inheritdoc cref="ForShop(RedisTopologyOptions)"/>
    public static RedisClusterOptions ForShop(this RedisClusterOptions options)
        => options with { Password = RedisPassword, ServiceUsers = s_redisUsers };

    /// <summary>Switches the environment to production settings: services log only warnings and do not serve development pages.</summary>
    public static void RunAsDeployed(IDictionary<string, string?> environment)
    {
        environment["DOTNET_ENVIRONMENT"] = environment["ASPNETCORE_ENVIRONMENT"] = "Production";
        environment["Logging__LogLevel__Default"] = "Warning";
    }

    /// <summary>Adds or replaces environment variables.</summary>
    public static void SetAll(this Dictionary<string, string?> environment, IEnumerable<KeyValuePair<string, string?>> settings)
    {
        foreach (var (name, value) in settings)
        {
            environment[name] = value;
        }
    }

    /// <summary>Returns a URL with a free local port.</summary>
    public static string NewUrl() => string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{PortAllocator.Next()}");
}
