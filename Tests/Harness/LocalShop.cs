using System.Collections.Concurrent;

namespace AspireRedis.Harness;

/// <summary>Launches the shop's services for tests and benchmarks. The AppHost does the same for Aspire.</summary>
public sealed class LocalShop : IAsyncDisposable
{
    public const string RedisSetting = "ConnectionStrings__redis";

    private readonly ConcurrentBag<ServiceInstance> _additional = [];
    private readonly LaunchOptions _options;
    private readonly TemporaryDirectory? _mails;

    /// <summary>Chooses the addresses and settings of the services, but does not start them.</summary>
    /// <param name="redis">The connection string of the Redis user with all permissions. Each service gets its own user.</param>
    /// <param name="options">The options, or null to run one process for each service.</param>
    public LocalShop(string redis, LaunchOptions? options = null)
    {
        _options = options ?? new();
        MailDirectory = Directory.CreateDirectory(_options.MailDirectory ?? (_mails = new()).Path).FullName;
        Settings = new()
        {
            ["DOTNET_ENVIRONMENT"] = "Development",
            ["ASPNETCORE_ENVIRONMENT"] = "Development",
            [RedisSetting] = redis,
            ["Mail__PickupFolder"] = MailDirectory,
            // Behind a SimulatedNetwork, services listen on 127.0.0.2.
            ["AllowedHosts"] = "localhost;127.0.0.1;127.0.0.2",
            ["Authentication__OperatorKeyHashes"] = ShopKeys.HashOf(ShopKeys.Operator),
            ["Authentication__ServiceKey"] = ShopKeys.Service,
            ["Pseudonyms__Secret"] = ShopKeys.PseudonymSecret,
            // All customers of a test have the same address, so they would share the limits of one stranger.
            ["Reservations__MaxUnpaidShare"] = "1",
            ["Reservations__MaxAbandonedLines"] = "1000000000",
            ["RateLimits__orders__TokenLimit"] = "2000",
            ["RateLimits__orders__TokensPerPeriod"] = "1000",
            // The exporter's retries would delay the shutdown, because no collector is running.
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = null,
        };
        Orders = Create("orders", ShopServices.OrdersApi);
        Inventory = Create("inventory", ShopServices.InventoryApi);
        Notifications = Create("notifications", ShopServices.NotificationsWorker);
        Services = [.. Orders, .. Inventory, .. Notifications];
        foreach (var (index, instance) in Orders.Index().Concat(Inventory.Index()))
        {
            Settings[$"services__{instance.ServiceName}__http__{index}"] = instance.Url;
        }

        ServiceInstance[] Create(string name, string project)
            => [.. Enumerable.Range(1, _options.Instances).Select(i => new ServiceInstance($"{name}-{i}", project, Settings, _options))];
    }

    /// <summary>Gets the environment variables of all services. A change affects the instances that start afterwards.</summary>
    public Dictionary<string, string?> Settings { get; }

    public string MailDirectory { get; }

    public IReadOnlyList<ServiceInstance> Orders { get; }

    public IReadOnlyList<ServiceInstance> Inventory { get; }

    public IReadOnlyList<ServiceInstance> Notifications { get; }

    /// <summary>Gets the instances of all three services.</summary>
    public IReadOnlyList<ServiceInstance> Services { get; }

    /// <summary>Starts all <see cref="Services"/> that are not running, and waits until they are healthy.</summary>
    public Task StartAsync() => Task.WhenAll(Services.Select(service => service.StartAsync()));

    /// <summary>Starts an additional instance that the other services do not know, and waits until it is healthy.</summary>
    /// <param name="project">A project name from <see cref="ShopServices"/>.</param>
    /// <param name="settings">Environment variables that override the common ones.</param>
    /// <param name="asProcess">true to start a child process even if the other services run in the test process.</param>
    public async Task<ServiceInstance> StartAnotherAsync(
        string project, IEnumerable<KeyValuePair<string, string?>> settings, bool asProcess = false)
    {
        var all = new Dictionary<string, string?>(Settings);
        all.SetAll(settings);
        var instance = new ServiceInstance($"another {project}", project, all, asProcess ? _options with { InProcess = null } : _options);
        _additional.Add(instance);
        await instance.StartAsync();
        return instance;
    }

    public async ValueTask DisposeAsync()
    {
        // Stops all instances in parallel, because each may take a while.
        await Task.WhenAll(Services.Concat(_additional).Select(instance => instance.DisposeAsync().AsTask()));
        _mails?.Dispose();
    }
}
