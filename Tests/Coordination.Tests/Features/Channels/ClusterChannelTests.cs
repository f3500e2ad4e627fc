using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Features.Channels;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterChannelTests(ClusterFixture redis)
{
    [Fact]
    public async Task Sharded_subscription_follows_a_moved_slot_and_reports_possible_message_loss()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        // Other tests move only slots that belong to other primaries.
        var tag = Tags.Of(redis.Cluster, redis.Cluster.Topology.Primaries[1]);
        var slot = KeySlot.Of(tag);
        var topic = new TestChannel(one.Deployment, $"moving:{tag}", sharded: true);
        var listener = new Listener();
        await using var subscription = await new TestChannel(other.Deployment, $"moving:{tag}", sharded: true).SubscribeAsync(listener);
        await topic.SendAsync(new Said("before"));
        await Eventually.TrueAsync(() => listener.Texts.Contains("before"), "the message is received before the move");

        // Moves the slot to another primary and back.
        for (var (move, from) = (1, redis.Cluster.Topology.Primaries[1]); move <= 2; move++)
        {
            var to = redis.Cluster.Topology.Primaries[move == 1 ? 2 : 1];
            await redis.Cluster.MoveSlotAsync(slot, from, to);
            from = to;
            // Retries, because messages are lost if they are published before the subscriber has reconnected.
            await Eventually.TrueAsync(async () =>
            {
                await topic.SendAsync(new Said($"after {move}"));
                return listener.Texts.Contains($"after {move}");
            }, $"the message is received after move {move}");
        }

        Assert.Equal(["before", "after 1", "after 2"], listener.Texts.Distinct());
        // The listener must receive the gap notification before the first message that follows the gap.
        foreach (var text in (string[])["after 1", "after 2"])
        {
            Assert.IsType<ChannelGap>(listener.Heard[listener.Heard.ToList().FindIndex(h => h is Said said && said.Text == text) - 1]);
        }
    }

    [Fact]
    public async Task Subscribing_right_after_a_slot_move_reaches_the_new_owner()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var tag = Tags.Of(redis.Cluster, redis.Cluster.Topology.Primaries[1], number: 1);
        var (from, to) = (redis.Cluster.Topology.Primaries[1], redis.Cluster.Topology.Primaries[2]);
        var topic = new TestChannel(client.Deployment, $"moved:{tag}", sharded: true);
        var listener = new Listener();

        await redis.Cluster.MoveSlotAsync(KeySlot.Of(tag), from, to);
        await using var subscription = await topic.SubscribeAsync(listener);

        await topic.SendAsync(new Said("here"));
        await Eventually.TrueAsync(() => listener.Texts.Contains("here"), "the message is received");
    }
}
