using AspireRedis.Harness;
using AspireRedis.Topology;
using Microsoft.AspNetCore.Routing;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs the three services in this process with production settings, API keys and a token issuer.</summary>
public sealed class DeployedShop : ServerFixture
{
    private readonly RedisFixture _redis = new();
    private Dictionary<string, HttpClient> _clients = [];
    private LocalShop _shop = null!;

    internal TokenIssuer Issuer { get; private set; } = null!;

    /// <summary>Gets the audit log entries from all services.</summary>
    internal IEnumerable<string> Audit
        => _shop.Services.SelectMany(service => ((HostedService)service.Running).Log.Of("AspireRedis.Audit"));

    /// <summary>Gets a client that sends no API key on its own.</summary>
    public HttpClient this[string service] => _clients[service];

    public IReadOnlyCollection<string> Names => _clients.Keys;

    public IEnumerable<RouteEndpoint> EndpointsOf(string service)
        => _shop.Services.Single(instance => instance.Project == service).Get<EndpointDataSource>().Endpoints.OfType<RouteEndpoint>();

    public override async Task StartAsync()
    {
        await _redis.StartAsync();
        Issuer = await TokenIssuer.StartAsync();
        _shop = new(_redis.ConnectionString, HostedService.Options());
        _shop.Settings["DOTNET_ENVIRONMENT"] = _shop.Settings["ASPNETCORE_ENVIRONMENT"] = "Production";
        // The services cannot reach each other, so each test sees the decision of only one service.
        var nobody = $"http://127.0.0.1:{PortAllocator.Next()}";
        _shop.Settings["services__orders-api__http__0"] = nobody;
        _shop.Settings["services__inventory-api__http__0"] = nobody;
        _shop.Settings["Authentication__Schemes__Bearer__Authority"] = Issuer.Url;
        _shop.Settings["Authentication__Schemes__Bearer__ValidAudience"] = TokenIssuer.Audience;
        _shop.Settings["Authentication__Schemes__Bearer__RequireHttpsMetadata"] = "false";
        _shop.Settings["Drain__For"] = "00:00:00";
        await _shop.StartAsync();
        _clients = _shop.Services.ToDictionary(
            service => service.Project,
            service => new HttpClient(new SocketsHttpHandler { AllowAutoRedirect = false })
            {
                BaseAddress = service.Address,
                DefaultRequestHeaders = { Host = "localhost" },
            });
    }

    public override async ValueTask DisposeAsync()
    {
        _clients.Values.ToList().ForEach(client => client.Dispose());
        await (_shop?.DisposeAsync() ?? default);
        await (Issuer?.DisposeAsync() ?? default);
        await _redis.DisposeAsync();
    }
}
