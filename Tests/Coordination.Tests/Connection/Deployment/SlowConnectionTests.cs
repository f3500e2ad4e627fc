using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

/// <summary>Checks that a healthy server behind a slow network is not taken for an outage.</summary>
public sealed class SlowConnectionTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task First_locks_and_first_health_check_wait_for_the_connection()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        var network = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        proxy.HoldReplies(network.Task);
        var commands = proxy.RecordCommands();
        var builder = TestHost.CreateBuilder(proxy.ConnectionString);
        builder.AddRedisCoordination().NamedAfterHost();

        // A started host would already have waited for the connection.
        using var host = builder.Build();
        var services = host.Services;
        var health = services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Name == "redis-coordination");
        Task<ILease>[] acquiring =
        [
            services.GetRequiredService<ILeaseProvider>().AcquireAsync("lock:exclusive"),
            services.GetRequiredService<ISharedLeaseProvider>().Shared.AcquireAsync("lock:shared"),
            services.GetRequiredService<ISemaphoreProvider>().WithPermits(2).AcquireAsync("lock:permits"),
        ];
        await Eventually.TrueAsync(() => !commands.IsEmpty, "the client waits for its first reply");
        network.SetResult();

        Assert.Equal(HealthStatus.Healthy, (await health).Status);
        foreach (var lease in await Task.WhenAll(acquiring))
        {
            Assert.True(lease.IsHeld);
            await lease.DisposeAsync();
        }
    }

    [Fact]
    public async Task Reply_that_takes_most_of_its_timeout_is_not_cut_off()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var host = await TestHost.StartAsync($"{proxy.ConnectionString},asyncTimeout=8000");
        await host.Store.WriteAsync(tx => tx.Set("a", new Account(1)));

        // The library checks the server within 2 s. That check then waits behind the reply for more than half of the timeout.
        proxy.HoldReplies(Task.Delay(TimeSpan.FromSeconds(6.8)));
        var stored = await host.Database.KeyExistsAsync("account:{default}:a");

        Assert.True(stored);
        Assert.DoesNotContain(host.Log.Lines, line => line.Text.Contains("Connecting again", StringComparison.Ordinal));
    }
}
