using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Cases;

/// <summary>Complements <see cref="ConsumerGroupDeliveryCases"/> with the cases that need real time to pass.</summary>
public abstract class ConsumerGroupDeliveryTimingCases(IRedisFixture redis)
{
    [Fact]
    public async Task Who_stops_is_on_the_list_of_instances_no_more()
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
