using AspireRedis.Coordination.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Jobs;

/// <summary>Represents one instance of an application: a host with leader services or recurring jobs, and its own connection.</summary>
internal sealed class Instance(TestClient client, IHost host) : IAsyncDisposable
{
    private bool _hasCrashed;

    public TestClient Client => client;

    public IRecurringJobs Jobs => host.Services.GetRequiredService<IRecurringJobs>();

    /// <param name="connectionString">The connection string of the server.</param>
    /// <param name="add">Adds the services to the host.</param>
    /// <param name="clock">The clock, or null for the system clock.</param>
    /// <param name="leaseClock">The clock for leases, or null for the system clock.</param>
    public static async Task<Instance> StartAsync(
        string connectionString, Action<RedisCoordinationBuilder> add, TimeProvider? clock = null, TimeProvider? leaseClock = null)
    {
        var client = await TestClient.ConnectAsync(connectionString, leaseClock);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(client.Deployment).AddSingleton<ILeaseProvider>(client.Leases)
            .AddSingleton(clock ?? TimeProvider.System);
        add(builder.Services.AddRedisCoordinationCore());
        var host = builder.Build();
        await host.StartAsync();
        return new Instance(client, host);
    }

    /// <summary>Closes the connection permanently, so that the instance cannot renew or release its leases.</summary>
    public ValueTask CrashAsync()
    {
        _hasCrashed = true;
        return client.DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
        if (!_hasCrashed)
        {
            await client.DisposeAsync();
        }
    }
}
