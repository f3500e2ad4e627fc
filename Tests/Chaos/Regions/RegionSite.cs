using System.Globalization;
using AspireRedis.Chaos.Shop;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Regions;

/// <summary>Runs the processes in one region: Redis servers, Sentinels, an agent, and one instance of each service.</summary>
internal sealed class RegionSite : IAsyncDisposable
{
    private const string Host = "127.0.0.1";
    private const string AgentProject = "Regions.Agent";

    private readonly LocalRegions _regions;
    private readonly Dictionary<string, string?> _serviceSettings;
    private readonly bool _isChecked;
    private readonly Dictionary<string, string?> _agentSettings;

    /// <param name="regions">The Redis servers in both regions.</param>
    /// <param name="name">The name of the region.</param>
    /// <param name="directory">The directory for logs.</param>
    /// <param name="mailDirectory">The pickup folder that both regions share.</param>
    /// <param name="settings">Additional environment variables for the services.</param>
    /// <param name="agentSettings">Additional environment variables for the agent.</param>
    /// <param name="isChecked">
    /// Whether the services receive the region configuration. Without it, they do not check the write permit.
    /// </param>
    public RegionSite(LocalRegions regions, string name, string directory, string mailDirectory,
        IReadOnlyDictionary<string, string?> settings, IReadOnlyDictionary<string, string?> agentSettings, bool isChecked)
    {
        _regions = regions;
        Name = name;
        var logs = Directory.CreateDirectory(Path.Combine(directory, $"logs-{name}")).FullName;
        Orders = Create("orders", ShopServices.OrdersApi);
        Inventory = Create("inventory", ShopServices.InventoryApi);
        Notifications = Create("notifications", ShopServices.NotificationsWorker);
        Agent = Create("agent", AgentProject);
        _serviceSettings = ShopServices.Environment(regions[name].Topology.ConnectionString, [$"{Orders.Address}"], [$"{Inventory.Address}"],
            mailDirectory);
        _isChecked = isChecked;
        foreach (var (key, value) in settings)
        {
            _serviceSettings[key] = value;
        }
        _agentSettings = regions.SettingsOf(name, control: true);
        // The health endpoint reports the standby's lag only for requests with the operator key.
        _agentSettings["Authentication__OperatorKey"] = ShopKeys.Operator;
        foreach (var (key, value) in agentSettings)
        {
            _agentSettings[key] = value;
        }
        // No telemetry collector runs in the tests.
        _agentSettings["OTEL_EXPORTER_OTLP_ENDPOINT"] = null;

        ServiceInstance Create(string service, string project) => new(string.Create(CultureInfo.InvariantCulture, $"{name}-{service}"),
            project, PortAllocator.Next(), Path.Combine(logs, service + ".log"), Host);
    }

    public string Name { get; }

    public LocalRedis Redis => _regions[Name];

    public ServiceInstance Orders { get; }

    public ServiceInstance Inventory { get; }

    public ServiceInstance Notifications { get; }

    public ServiceInstance Agent { get; }

    public IReadOnlyList<ServiceInstance> Services => [Orders, Inventory, Notifications];

    /// <summary>Sets whether the agent promotes its region automatically. Restarts the agent if the setting changes.</summary>
    /// <param name="automatic">Whether the agent promotes its region automatically.</param>
    public async Task SetAutomaticAsync(bool automatic)
    {
        if (_agentSettings["Regions__PromoteAutomatically"] == $"{automatic}")
        {
            return;
        }
        Agent.Kill();
        _agentSettings["Regions__PromoteAutomatically"] = $"{automatic}";
        await Agent.StartAsync(_agentSettings);
    }

    /// <summary>Starts all processes that are not running.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="withAgent">Whether to start the agent, which blocks services from using the servers if the region was replaced.</param>
    public async Task StartAsync(CancellationToken cancellationToken, bool withAgent = true)
    {
        await Task.WhenAll(Redis.Processes.Values.Select(p => p.StartAsync(cancellationToken: cancellationToken)));
        if (withAgent)
        {
            await Agent.StartAsync(_agentSettings);
        }
        foreach (var service in Services)
        {
            await service.StartAsync(SettingsOf(service));
        }
    }

    /// <summary>Returns the environment variables of a service, with the connection string for its own Redis user.</summary>
    private Dictionary<string, string?> SettingsOf(ServiceInstance service)
    {
        var user = ShopService.All.Single(s => s.Project == service.Project).User;
        var settings = new Dictionary<string, string?>(_serviceSettings)
        {
            ["ConnectionStrings__redis"] = Redis.Topology.ConnectionStringAs(user),
        };
        foreach (var (key, value) in _isChecked ? _regions.SettingsOf(Name, control: false, user) : [])
        {
            settings[key] = value;
        }
        return settings;
    }

    /// <summary>Kills all processes, starting with the Redis servers.</summary>
    public void Kill()
    {
        foreach (var process in Redis.Processes.Values)
        {
            process.Kill();
        }
        foreach (var service in Services.Append(Agent))
        {
            service.Kill();
        }
    }

    /// <summary>
    /// Suspends all processes. Suspends the services first, so that Redis has time to replicate all orders that they have acknowledged.
    /// </summary>
    public void Freeze()
    {
        foreach (var service in Services.Append(Agent))
        {
            service.Freeze();
        }
        foreach (var process in Redis.Processes.Values)
        {
            process.Freeze();
        }
    }

    /// <summary>Resumes all processes except the agent.</summary>
    public void ThawWithoutAgent()
    {
        foreach (var process in Redis.Processes.Values)
        {
            process.Thaw();
        }
        foreach (var service in Services)
        {
            service.Thaw();
        }
    }

    /// <returns>Null if all processes are healthy; otherwise, a description of the problem.</returns>
    public async Task<string?> MissingAsync(CancellationToken cancellationToken)
    {
        try
        {
            var missing = await new RedisTopologyProbe(Redis.Topology).MissingAsync(cancellationToken);
            foreach (var service in Services.Append(Agent))
            {
                missing ??= await service.MissingAsync(cancellationToken);
            }
            return missing;
        }
        catch (Exception e) when (e is IOException or InvalidOperationException or FormatException)
        {
            return e.Message;
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var service in Services.Append(Agent))
        {
            await service.DisposeAsync();
        }
    }
}
