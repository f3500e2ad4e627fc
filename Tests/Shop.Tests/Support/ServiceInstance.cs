using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>
/// Represents a running service and an HTTP client for it. The service runs either in the test process, or in a separate process that a
/// test can kill.
/// </summary>
public sealed class ServiceInstance : IAsyncDisposable
{
    private readonly ServiceProcess? _process;
    private readonly HostedService? _hosted;

    private ServiceInstance(HttpClient http, ServiceProcess? process, HostedService? hosted)
    {
        Http = http;
        _process = process;
        _hosted = hosted;
    }

    public HttpClient Http { get; }

    /// <exception cref="InvalidOperationException">The service runs in the test process.</exception>
    public ServiceProcess Process => _process
        ?? throw new InvalidOperationException("The service runs in the test process. Start it with 'StartProcessAsync' to kill it.");

    /// <summary>Gets the log messages that the service has written so far.</summary>
    public string Output => _hosted is null ? Process.Output : string.Join('\n', _hosted.Log.All);

    public static async Task<ServiceInstance> StartAsync(
        string project, IReadOnlyDictionary<string, string?> environment, HttpClient http, bool asProcess,
        Action<IWebHostBuilder>? configure = null)
    {
        var instance = asProcess ? new ServiceInstance(http, ServiceProcess.StartDotNet(BuiltProject.Path(project), environment), null)
            : new ServiceInstance(http, null, await HostedService.StartAsync(project, environment, configure));
        try
        {
            await instance.WaitHealthyAsync();
            return instance;
        }
        catch
        {
            await instance.DisposeAsync();
            throw;
        }
    }

    /// <summary>Returns a dependency of a service that runs in the test process.</summary>
    public T Get<T>()
        where T : notnull => _hosted!.Services.GetRequiredService<T>();

    public Task WaitForOutputAsync(string text)
        => Eventually.TrueAsync(() => Output.Contains(text, StringComparison.Ordinal), $"the service logs '{text}'", ShopSystem.LongBound);

    /// <summary>Stops the service with SIGTERM, as a deployment does.</summary>
    public async Task StopAsync()
    {
        if (_hosted is not null)
        {
            await _hosted.DisposeAsync();
            return;
        }
        Assert.Equal(0, await Process.StopAsync());
    }

    public async ValueTask DisposeAsync()
    {
        Http.Dispose();
        await (_hosted?.DisposeAsync() ?? Process.DisposeAsync());
    }

    private Task WaitHealthyAsync()
    {
        var health = new Uri(Http.BaseAddress!, "/health");
        return _process?.WaitHealthyAsync(health) ?? Eventually.HoldsAsync(
            async () =>
            {
                if (_hosted!.HasStopped)
                {
                    throw new StopWaitingException($"The service stopped before it became healthy:\n{Output}");
                }
                using var response = await Http.GetAsync(health);
                Assert.True(response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync());
            },
            "the service is healthy", ShopSystem.LongBound);
    }
}
