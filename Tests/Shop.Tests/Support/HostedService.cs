using AspireRedis.Harness;
using AspireRedis.Inventory;
using AspireRedis.Notifications;
using AspireRedis.Orders;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Runs a service in the test process on a real port. This is much faster than starting a child process.</summary>
/// <remarks>This class is not in the harness, because every project that uses the harness would then have to build the shop.</remarks>
internal sealed class HostedService(string project, IAsyncDisposable factory, IServiceProvider services, LogLines log)
    : RunningService(project)
{
    private readonly CancellationToken _stopped = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopped;

    public IServiceProvider Services => services;

    public LogLines Log => log;

    public override bool HasExited => _stopped.IsCancellationRequested;

    public override string Output
        => string.Join('\n', log.Lines.Select(line => $"{line.Category}: {line.Text}\n{line.Exception}".TrimEnd()));

    /// <summary>Returns the options for a <see cref="LocalShop"/> whose services run in the test process.</summary>
    /// <param name="configure">Replaces or adds dependencies of each service.</param>
    public static LaunchOptions Options(Action<IServiceCollection>? configure = null) => new()
    {
        // Uses another thread, because the factory blocks until the host has started.
        InProcess = (project, environment) => Task.Run(() => project switch
        {
            ShopServices.InventoryApi => StartAsync<InventoryApi>(project, environment, configure),
            ShopServices.OrdersApi => StartAsync<OrdersApi>(project, environment, configure),
            ShopServices.NotificationsWorker => StartAsync<NotificationsWorker>(project, environment, configure),
            _ => throw new ArgumentException($"Unknown service '{project}'.", nameof(project)),
        }),
    };

    /// <summary>Stops the service in the same way as SIGTERM.</summary>
    public override ValueTask DisposeAsync() => factory.DisposeAsync();

    private static async Task<RunningService> StartAsync<TMarker>(
        string project, IReadOnlyDictionary<string, string?> environment, Action<IServiceCollection>? configure)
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
            builder.ConfigureTestServices(services => configure?.Invoke(services));
        });
        try
        {
            factory.UseKestrel();
            factory.StartServer();
            return new HostedService(project, factory, factory.Services, log);
        }
        catch (ObjectDisposedException) when (FindStartFailure(log) is { } failure)
        {
            // A service that fails to start disposes its host. If the factory reads that host afterwards, it misses the cause.
            await factory.DisposeAsync();
            throw failure;
        }
        catch
        {
            await factory.DisposeAsync();
            throw;
        }
    }

    private static Exception? FindStartFailure(LogLines log)
        => log.Lines.FirstOrDefault(line => line.Text == "Hosting failed to start").Exception;
}

internal static class HostedInstance
{
    /// <summary>Returns a dependency of a service that runs in the test process.</summary>
    public static T Get<T>(this ServiceInstance instance)
        where T : notnull => ((HostedService)instance.Running).Services.GetRequiredService<T>();
}
