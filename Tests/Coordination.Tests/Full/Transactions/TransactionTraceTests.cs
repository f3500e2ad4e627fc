using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Transactions;

public sealed class TransactionTraceTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly string _name = $"t{Guid.NewGuid():N}";

    [Fact]
    public async Task Tracing_separates_waiting_in_the_process_from_waiting_in_Redis()
    {
        await using var host = await StartAsync();
        await using var held = await host.Leases.AcquireAsync(_name);
        using var telemetry = new Telemetry();
        var first = host.Store.WriteAsync(_ => { }, new() { Locks = [_name], Timeout = TimeSpan.FromSeconds(2) });
        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync(LeaseKeys.Of(_name).Queue), "the first call waits");
        using var root = new Activity("test").Start();
        var second = host.Store.WriteAsync(_ => { }, new() { Locks = [_name], Timeout = TimeSpan.FromMinutes(2) });

        await Assert.ThrowsAsync<LeaseNotAcquiredException>(() => first);

        // Otherwise, the metric would count the call as two waiters.
        await Eventually.TrueAsync(() => telemetry.OperationsOf(root).Count == 1, "the first wait of the second call ends");
        await held.DisposeAsync();
        await second;
    }

    private Task<TestHost> StartAsync() => TestHost.StartAsync(redis.ConnectionString, app => app.Named(_name));
}
