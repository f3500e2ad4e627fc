using AspireRedis.Harness;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

public sealed class FormerPrimaryTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task All_connections_leave_a_former_primary_that_is_still_writable(bool onlySubscriptionsStay)
    {
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var former = servers.Server;
        var promoted = servers.Redis[servers.Redis.Topology.Replicas[0]];
        using var proxy = new FaultyProxy(servers.ConnectionString);
        await using var host = await TestHost.StartAsync(proxy.ConnectionString, redis => redis
            .Configure(options => options.Durability = Durability.Memory).AddHandler<Credited, Crediting>("g"));
        var listener = new Listener();
        await using var subscription = await host.Get<IChannels>().SubscribeAsync(listener);
        await host.Events.PublishAsync(new Credited("before"));
        await Eventually.TrueAsync(async () => await host.Store.BalanceAsync("before") == 1, "the first event is handled");

        await promoted.ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        proxy.Redirect(servers.ConnectionString.Replace($":{former.Node.Port}", $":{promoted.Node.Port}", StringComparison.Ordinal));
        if (onlySubscriptionsStay)
        {
            await former.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "normal");
        }

        await using var other = await TestHost.StartAsync(proxy.ConnectionString);
        await other.Events.PublishAsync(new Credited("after"));
        await Eventually.TrueAsync(async () => await other.Store.BalanceAsync("after") == 1, "the consumer uses the new primary");
        await Eventually.HoldsAsync(async () =>
        {
            await other.Get<IChannels>().BroadcastAsync(new Said("after"));
            Assert.Contains("after", listener.Texts);
        }, "the subscription uses the new primary");
        Assert.NotEmpty(listener.Gaps);
        Assert.Single(host.Log.Lines, line => line.Level == LogLevel.Warning && line.Text.Contains("promoted", StringComparison.Ordinal));
    }

    private sealed class Crediting : ITransactionalHandler<Credited>
    {
        public Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context) => tx.CreditAsync(message.AccountId);
    }
}
