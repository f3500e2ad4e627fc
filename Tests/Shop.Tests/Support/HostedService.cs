using AspireRedis.Inventory;
using AspireRedis.Notifications;
using AspireRedis.Orders;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs a service in the test process on a real port. This is much faster than starting a child process.</summary>
internal sealed class HostedService : IAsyncDisposable
{
    private readonly IAsyncDisposable _factory;
    private readonly CancellationToken _stopped;

    private HostedService(IAsyncDisposable factory, IServiceProvider services, LogLines log)
    {
        _factory = factory;
        Services = services;
        _stopped = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopped;
        Log = log;
    }

    public IServiceProvider Services { get; }

    public LogLines Log { get; }

    /// <summary>Gets whether the service stopped on its own, for example because of invalid settings.</summary>
    public bool HasStopped => _stopped.IsCancellationRequested;

    /// <param name="project">A project name from <see cref="Harness.ShopServices"/>.</param>
    /// <param name="environment">The environment variables that the service would receive as a separate process.</param>
    /// <param name="configure">Configures the host after the environment variables have been applied.</param>
    public static Task<HostedService> StartAsync(
        string project, IReadOnlyDictionary<string, string?> environment, Action<IWebHostBuilder>? configure = null)
        // Uses another thread, because the factory blocks until the host has started.
        => Task.Run(() => project switch
        {
            ShopSystem.InventoryApi => StartAsync<InventoryApi>(environment, configure),
            ShopSystem.OrdersApi => StartAsync<OrdersApi>(environment, configure),
            ShopSystem.NotificationsWorker => StartAsync<NotificationsWorker>(environment, configure),
            _ => throw new ArgumentException($"Unknown service '{project}'.", nameof(project)),
        });

    /// <summary>Stops the service in the same way as SIGTERM.</summary>
    public ValueTask DisposeAsync() => _factory.DisposeAsync();

    private static async Task<HostedService> StartAsync<TMarker>(
        IReadOnlyDictionary<string, string?> environment, Action<IWebHostBuilder>? configure)
        where TMarker : class
    {
        var log = new LogLines();
        var factory = new WebApplicationFactory<TMarker>().WithWebHostBuilder(builder =>
        {
            builder.UseEnvironment(environment["ASPNETCORE_ENVIRONMENT"]!);
            foreach (var (name, value) in environment.Where(e => e.Value is not null))
            {
                builder.UseSetting(
                    name.Replace("ASPNETCORE_", "", StringComparison.Ordinal).Replace("__", ":", StringComparison.Ordinal), value);
            }
            builder.ConfigureLogging(logging => logging.ClearProviders().AddProvider(log));
            configure?.Invoke(builder);
        });
        try
        {
            factory.UseKestrel();
            factory.StartServer();
            return new HostedService(factory, factory.Services, log);
        }
        catch
        {
            await factory.DisposeAsync();
            throw;
        }
    }
}
