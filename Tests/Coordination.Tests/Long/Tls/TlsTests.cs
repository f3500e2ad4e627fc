using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Long.Tls;

/// <summary>Tests each kind of connection over TLS once. With <c>REDIS_TLS=1</c>, all tests use TLS.</summary>
public sealed class TlsTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Leases_streams_and_durable_writes_survive_switchover_and_failover_over_TLS()
    {
        await using var own = await OwnServers.StartAsync(new()
        {
            Tls = TestRunTls.Certificates,
            // Sentinels wait for twice this time between failovers.
            FailoverTimeout = TimeSpan.FromSeconds(2),
        });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(2) });
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{tls}"), new() { Group = "g" });
        await UseAsync(1);

        var result = await new PlannedSwitchover(
            RedisConnectionString.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance).RunAsync();
        await UseAsync(2);

        var primary = await own.Redis.CurrentPrimaryAsync();
        Assert.Equal(primary.Address.ToString(), StackExchange.Redis.EndPointCollection.ToString(result.To));
        own.Redis[primary].Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(primary);
        await UseAsync(3);

        async Task UseAsync(int turn)
        {
            await Eventually.HoldsAsync(async () =>
            {
                await using var lease = await client.Leases.AcquireAsync("tls:lease");
                await writer.EvaluateAsync(s_count, [$"tls:count:{turn}"], [], Durability.Replica, default);
            }, $"turn {turn} is written", s_bound);
            await client.AppendNumbersAsync("{tls}", turn * 10, 10);
            await Eventually.TrueAsync(() => group.Received.Numbers().Distinct().Count() == turn * 10, $"turn {turn} is consumed", s_bound);
        }
    }
}
