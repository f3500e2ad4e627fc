using System.Text.Json;
using AspireRedis.Chaos.Shop;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Chaos.Regions;

/// <summary>Runs the processes in one region: Redis servers, Sentinels, an agent, and one instance of each service.</summary>
internal sealed class RegionSite : IAsyncDisposable
{
    private const string Automatic = "Regions__PromoteAutomatically";

    private readonly LocalRegions _regions;
    private readonly LocalShop _shop;

    /// <param name="regions">The Redis servers in both regions.</param>
    /// <param name="name">The name of the region.</param>
    /// <param name="directory">The directory for logs.</param>
    /// <param name="mailDirectory">The pickup folder that both regions share.</param>
    /// <param name="settings">Additional environment variables for the services.</param>
    /// <param name="agentSettings">Additional environment variables for the agent.</param>
    /// <param name="isChecked">
    /// Whether the services receive the region configuration. Without it, they do not check the write permit.
    /// </param>
    /// <param name="checkout">The checkout whose builds run, or null for this one.</param>
    public RegionSite(LocalRegions regions, string name, string directory, string mailDirectory,
        IReadOnlyDictionary<string, string?> settings, IReadOnlyDictionary<string, string?> agentSettings, bool isChecked,
        string? checkout = null)
    {
        _regions = regions;
        Name = name;
        var options = new LaunchOptions
        {
            Checkout = checkout,
            MailDirectory = mailDirectory,
            LogDirectory = Directory.CreateDirectory(Path.Combine(directory, $"logs-{name}")).FullName,
        };
        _shop = new LocalShop("", options);
        _shop.Settings.SetAll(settings);
        foreach (var service in Services)
        {
            var user = ShopService.All.Single(s => s.Project == service.Project).User;
            service.OwnSettings[LocalShop.RedisSetting] = Redis.Topology.ConnectionStringAs(user);
            service.OwnSettings.SetAll(isChecked ? regions.SettingsOf(name, control: false, user) : []);
        }
        Agent = new ServiceInstance("agent", "deploy/Regions.Agent", regions.SettingsOf(name, control: true), options);
        Agent.OwnSettings.SetAll(agentSettings);
        // The health endpoint reports the standby's lag only for requests with the operator key.
        Agent.OwnSettings["Authentication__OperatorKeyHashes"] = ShopKeys.HashOf(ShopKeys.Operator);
        Agent.OwnSettings["Metrics__Endpoint"] = "true";
        // No telemetry collector runs in the tests.
        Agent.OwnSettings["OTEL_EXPORTER_OTLP_ENDPOINT"] = null;
    }

    public string Name { get; }

    public LocalRedis Redis => _regions[Name];

    public ServiceInstance Orders => _shop.Orders[0];

    public ServiceInstance Inventory => _shop.Inventory[0];

    public ServiceInstance Agent { get; }

    public IReadOnlyList<ServiceInstance> Services => _shop.Services;

    /// <summary>Sets whether the agent promotes its region automatically. Restarts the agent if the setting changes.</summary>
    /// <param name="automatic">Whether the agent promotes its region automatically.</param>
    public async Task SetAutomaticAsync(bool automatic)
    {
        if (Agent.OwnSettings[Automatic] == $"{automatic}")
        {
            return;
        }
        Agent.Kill();
        Agent.OwnSettings[Automatic] = $"{automatic}";
        await Agent.LaunchAsync();
    }

    /// <summary>Starts all processes that are not running.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="withAgent">Whether to start the agent, which blocks services from using the servers if the region was replaced.</param>
    public async Task StartAsync(CancellationToken cancellationToken, bool withAgent = true)
    {
        await Redis.StartMissingAsync(cancellationToken);
        await Task.WhenAll((withAgent ? Services.Prepend(Agent) : Services).Select(service => service.LaunchAsync()));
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
    public Task<string?> MissingAsync(CancellationToken cancellationToken)
        => ShopUnderTest.MissingAsync(Redis, Services.Append(Agent), cancellationToken);

    /// <summary>Waits until the agent reports that it does its job. A degraded agent also responds with status 200.</summary>
    public Task UntilAgentIsHealthyAsync(CancellationToken cancellationToken) => Poll.UntilAsync(
        async token =>
        {
            var health = await Agent.Http.GetFromJsonAsync<JsonElement>("/health", token);
            return health.GetProperty("status").GetString() == "Healthy" ? null : $"{health}";
        },
        DrillOperations.Bound, $"the agent of {Name} is healthy", cancellationToken);

    public async ValueTask DisposeAsync()
    {
        await _shop.DisposeAsync();
        await Agent.DisposeAsync();
    }
}
