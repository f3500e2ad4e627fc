using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Long.Failover;

public sealed class RedisFailureTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    [Fact]
    public async Task No_publish_fails_during_a_failover_when_Redis_requires_a_minimum_of_replicas()
    {
        await using var own = await OwnServers.StartAsync(new() { ServerSettings = ["min-replicas-to-write 1"] });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(
            new() { AcknowledgeTimeout = Eventually.DefaultBound, RetryTimeout = Eventually.DefaultBound });
        var topic = Numbered.Topic("few");
        await client.PublishAsync(topic, new Numbered(0));
        var before = await own.Redis.CurrentPrimaryAsync();
        using var enough = new CancellationTokenSource();
        var failures = new List<Exception>();
        var appended = 0;
        var appending = Task.WhenAll(Enumerable.Range(0, 8).Select(async _ =>
        {
            while (!enough.IsCancellationRequested)
            {
                try
                {
                    await client.PublishAsync(topic, new Numbered(1));
                    Interlocked.Increment(ref appended);
                }
                catch (Exception e)
                {
                    lock (failures)
                    {
                        failures.Add(e);
                    }
                }
                await Task.Delay(10);
            }
        }));
        await using var sentinel = await ConnectionMultiplexer.ConnectAsync(
            own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Sentinels[0]), o => o.CommandMap = CommandMap.Sentinel);
        await sentinel.GetServers()[0].SentinelFailoverAsync(own.Redis.Topology.Options.ServiceName);
        var after = await own.Redis.WaitForPrimaryOtherThanAsync(before);
        await using var promoted = await TestClient.ConnectAsync(own.Redis.Topology.ConnectionStringOf(after));
        await Eventually.TrueAsync(
            async () => ((string)(await promoted.Database.ExecuteAsync("INFO", "errorstats"))!)
                .Contains("errorstat_NOREPLICAS", StringComparison.Ordinal), "the new primary has rejected writes because it has too few replicas");
        await own.Redis.WaitUntilCompleteAsync();
        var so = Volatile.Read(ref appended);
        await Eventually.TrueAsync(() => Volatile.Read(ref appended) > so + 50, "new events are appended");
        await enough.CancelAsync();
        await appending;

        Assert.True(failures.Count == 0, string.Join("\n", failures.Select(f => f.ToString()).Distinct()));
        await writer.EvaluateAsync(s_count, ["few:count"], [], Durability.Replica, default);
    }
}
