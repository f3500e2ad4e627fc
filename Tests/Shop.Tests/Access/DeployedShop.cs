using AspireRedis.Harness;
using AspireRedis.Inventory;
using AspireRedis.Notifications;
using AspireRedis.Orders;
using AspireRedis.Shop.Tests.Support;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Access;

/// <summary>Runs the three services in this process with production settings, API keys and a token issuer.</summary>
public sealed class DeployedShop : IAsyncLifetime
{
    private const string AuditCategory = "AspireRedis.Audit: ";

    private readonly RedisFixture _redis = new();
    private readonly LogLines _log = new();
    private readonly TemporaryDirectory _mails = new();
    private readonly Dictionary<string, IAsyncDisposable> _hosts = [];
    private readonly Dictionary<string, (HttpClient Client, IServiceProvider Services)> _services = [];

    internal TokenIssuer Issuer { get; private set; } = null!;

    /// <summary>Gets the audit log entries from all services.</summary>
    internal IEnumerable<string> Audit
        => _log.All.Where(l => l.StartsWith(AuditCategory, StringComparison.Ordinal)).Select(l => l[AuditCategory.Length..]);

    public HttpClient this[string service] => _services[service].Client;

    public IReadOnlyCollection<string> Names => _services.Keys;

    public IEnumerable<RouteEndpoint> EndpointsOf(string service)
        => _services[service].Services.GetRequiredService<EndpointDataSource>().Endpoints.OfType<RouteEndpoint>();

    public async Task InitializeAsync()
    {
        await _redis.InitializeAsync();
        Issuer = await TokenIssuer.StartAsync();
        Start<InventoryApi>("Inventory.Api");
        Start<OrdersApi>("Orders.Api");
        Start<NotificationsWorker>("Notifications.Worker");
    }

    public async Task DisposeAsync()
    {
        await Task.WhenAll(_hosts.Values.Select(host => host.DisposeAsync().AsTask()));
        if (Issuer is not null)
        {
            await Issuer.DisposeAsync();
        }
        await _redis.DisposeAsync();
        _mails.Dispose();
        _log.Dispose();
    }

    private void Start<TMarker>(string name)
        where TMarker : class
    {
        var host = new WebApplicationFactory<TMarker>().WithWebHostBuilder(builder =>
        {
            builder.UseEnvironment("Production");
            foreach (var (setting, value) in ShopServices.Environment(
                _redis.ConnectionString, ["http://127.0.0.1:1"], ["http://127.0.0.1:1"], _mails.Path))
            {
                if (value is not null && !setting.Contains("ENVIRONMENT", StringComparison.Ordinal))
                {
                    builder.UseSetting(setting.Replace("__", ":", StringComparison.Ordinal), value);
                }
            }
            builder.UseSetting("Authentication:Schemes:Bearer:Authority", Issuer.Url);
            builder.UseSetting("Authentication:Schemes:Bearer:ValidAudience", TokenIssuer.Audience);
            builder.UseSetting("Authentication:Schemes:Bearer:RequireHttpsMetadata", "false");
            builder.ConfigureLogging(logging => logging.ClearProviders().AddProvider(_log));
        });
        _hosts.Add(name, host);
        _services.Add(name, (host.CreateClient(new WebApplicationFactoryClientOptions { AllowAutoRedirect = false }), host.Services));
    }
}
