using System.Runtime.CompilerServices;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests a lease that the caller never disposes.</summary>
public sealed class AbandonedLeaseTests(RedlockFixture redis) : IClassFixture<RedlockFixture>
{
    private const string Name = "abandoned";

    private static readonly LeaseOptions s_short = new() { Ttl = TimeSpan.FromSeconds(3) };

    [Fact]
    public async Task Abandoned_lease_expires_and_is_logged()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var log = new LogLines();
        var clock = new FakeTimeProvider();
        await using var leases = new RedisLeaseProvider(client.Deployment, clock, new Logger<RedisLeaseProvider>(log));
        var abandoned = await AbandonAsync(leases);
        await Eventually.TrueAsync(() =>
        {
            GC.Collect();
            return !abandoned.IsAlive;
        }, "the lease is garbage-collected");
        GC.WaitForPendingFinalizers();

        // Advances the clock past the next renewal.
        clock.Advance(s_short.Ttl / 2);

        var line = Assert.Single(log.Lines, l => l.Level == LogLevel.Warning);
        Assert.Contains($"The lease {Name} was never disposed", line.Text, StringComparison.Ordinal);
        await UntilFreeAsync(leases);
    }

    [Fact]
    public async Task Abandoned_semaphore_permit_expires()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await AbandonAsync(client.Semaphores.WithPermits(1));
        await UntilFreeAsync(client.Semaphores.WithPermits(1));
    }

    [Fact]
    public async Task Abandoned_Redlock_lease_expires()
    {
        await using var client = await RedlockClient.ConnectAsync(redis.Redis);
        await AbandonAsync(client.Leases);
        await UntilFreeAsync(client.Leases);
    }

    // Not inlined, so that no local variable in the test keeps the lease alive.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static async Task<WeakReference> AbandonAsync(ILeaseProvider leases) => new(await leases.AcquireAsync(Name, s_short));

    private static Task UntilFreeAsync(ILeaseProvider leases) => Eventually.TrueAsync(async () =>
    {
        GC.Collect();
        GC.WaitForPendingFinalizers();
        var next = await leases.TryAcquireAsync(Name);
        await (next?.DisposeAsync() ?? ValueTask.CompletedTask);
        return next is not null;
    }, "the lease is released");
}
