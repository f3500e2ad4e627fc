using System.Net;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Sentinel;

/// <summary>Replaces all Sentinels with new ones on other ports while a client keeps running.</summary>
[Trait("Speed", "Long")]
public sealed class SentinelReplacementTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Durable_writes_and_failover_still_work_after_all_Sentinels_are_replaced()
    {
        await using var own = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300), RetryTimeout = s_bound });
        await WriteAsync();
        var first = await own.Redis.CurrentPrimaryAsync();

        await own.Redis.ReplaceSentinelsAsync();
        var lost = own.Redis[own.Redis.Topology.Servers.First(n => n != first)];
        lost.Kill();

        await Eventually.HoldsAsync(WriteAsync, "durable writes succeed with the other replica", s_bound);
        await Eventually.TrueAsync(() => client.Shard.Follower!.ReachableSentinels == 3, "the new Sentinels respond");

        await lost.StartAsync();
        await own.Redis.WaitUntilCompleteAsync();
        own.Redis[first].Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(first);
        await Eventually.TrueAsync(() => !Node(first).Equals(client.Shard.EndPoint), "the client uses the new primary", s_bound);
        await Eventually.HoldsAsync(WriteAsync, "durable writes succeed on the new primary", s_bound);

        Task WriteAsync() => writer.EvaluateAsync(s_count, ["replaced"], [], Durability.Replica, default);
    }

    [Fact]
    public async Task Switchover_counts_the_actual_Sentinels_and_not_the_configured_addresses()
    {
        await using var own = await OwnServers.StartAsync(new RedisTopologyOptions());
        var options = ConfigurationOptions.Parse(own.ConnectionString);
        await own.Redis.ReplaceSentinelsAsync();
        options.EndPoints.Add(Node(own.Redis.Topology.Sentinels[0]));
        var first = await own.Redis.CurrentPrimaryAsync();

        var result = await new PlannedSwitchover(options, NullLogger<PlannedSwitchover>.Instance).RunAsync();

        Assert.Equal(Node(first), result.From);
        Assert.NotEqual(result.From, result.To);
    }

    private static IPEndPoint Node(RedisNode node) => new(IPAddress.Parse(node.Host), node.Port);
}
