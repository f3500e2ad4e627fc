using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Represents one instance of an application: a host with leader services or recurring jobs, and its own connection.</summary>
internal sealed class Instance(TestClient client, IHost host, LogLines log) : IAsyncDisposable
{
    private bool _hasCrashed;
    private bool _isStopped;

    public TestClient Client => client;

    public IRecurringJobs Jobs => host.Services.GetRequiredService<IRecurringJobs>();

    public IRedisStore Store => host.Services.GetRequiredService<IRedisStore>();

    public LogLines Log => log;

    public bool IsStopped => _isStopped || _hasCrashed;

    /// <param name="connectionString">The connection string of the server.</param>
    /// <param name="add">Adds the services to the host.</param>
    /// <param name="clock">The clock, or null for the system clock.</param>
    /// <param name="leaseClock">The clock for leases, or null for the system clock.</param>
    public static async Task<Instance> StartAsync(
        string connectionString, Action<RedisCoordinationBuilder> add, TimeProvider? clock = null, TimeProvider? leaseClock = null)
    {
        var client = await TestClient.ConnectAsync(connectionString, leaseClock);
        var builder = TestHost.CreateBuilder();
        builder.Services.AddSingleton(client.Deployment).AddSingleton<ILeaseProvider>(client.Leases)
            .AddSingleton(clock ?? TimeProvider.System);
        var log = new LogLines();
        builder.Logging.AddProvider(log);

        // Several tests use one server. With one name, each would count as a release that replaces the jobs of the others.
        add(builder.AddRedisCoordination().Configure(options => options.ApplicationName = $"jobs-{Guid.NewGuid():N}"));
        var host = await TestHost.BuildAndStartAsync(builder);
        return new Instance(client, host, log);
    }

    public async Task<HealthReportEntry> HealthAsync()
        => (await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Name == "jobs")).Entries["jobs"];

    public async Task<bool> IsDegradedAsync() => (await HealthAsync()).Status == HealthStatus.Degraded;

    /// <summary>Returns whether the instance has raised an alarm whose key starts with a text, and has logged it.</summary>
    public bool HasRaised(LogLevel level, string key)
    {
        var findings = host.Services.GetRequiredService<DeploymentRoot>().JobService.Findings;
        return findings.Exists(
            finding => finding.Key.StartsWith(key, StringComparison.Ordinal) && HasLogged(level, finding.Text.TrimEnd('.')));
    }

    public bool HasLogged(LogLevel level, string text)
        => log.Lines.Any(line => line.Level == level && line.Text.Contains(text, StringComparison.Ordinal));

    /// <summary>Makes the instance check its jobs now, instead of after its current sleep.</summary>
    public async Task CheckJobsAsync()
    {
        foreach (var monitor in host.Services.GetRequiredService<DeploymentRoot>().JobService.Monitors)
        {
            await monitor.TryClaimNameAsync(default);
            await monitor.CheckOverdueAsync(default);
        }
    }

    /// <summary>Closes the connection permanently, so that the instance cannot renew or release its leases.</summary>
    public ValueTask CrashAsync()
    {
        _hasCrashed = true;
        return client.DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isStopped, true))
        {
            return;
        }
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
        if (!_hasCrashed)
        {
            await client.DisposeAsync();
        }
    }
}
