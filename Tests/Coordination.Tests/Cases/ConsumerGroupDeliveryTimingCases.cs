using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Cases;

/// <summary>Complements <see cref="ConsumerGroupDeliveryCases"/> with the cases that need real time to pass.</summary>
public abstract class ConsumerGroupDeliveryTimingCases(IRedisFixture redis)
{
    [Fact]
    public async Task Stopped_consumer_is_removed_from_the_instance_list()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var list = StreamKeys.InstancesOf("{leaving}", "g");
        await using (new RunningGroup<Numbered>(
            client, Numbered.Topic("{leaving}"), new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) }))
        {
            await Eventually.TrueAsync(() => client.Database.KeyExistsAsync(list), "the consumer is registered");
        }

        Assert.False(await client.Database.KeyExistsAsync(list));
    }
}
