using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Features.Channels;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterChannelTests(ClusterFixture redis)
{
    [Fact]
    public async Task Subscription_follows_a_moved_slot_and_reports_possible_message_loss()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        // Other tests move only slots that belong to other primaries.
        var tag = Tags.Of(redis.Cluster, redis.Cluster.Topology.Primaries[1]);
        var slot = KeySlot.Of(tag);
        var topic = new TestChannel(one.Deployment, $"moving:{tag}");
        var listener = new Listener();
        await using var subscription = await new TestChannel(other.Deployment, $"moving:{tag}").SubscribeAsync(listener);
        await topic.BroadcastAsync(new Said("before"));
        await Eventually.TrueAsync(() => listener.Texts.Contains("before"), "the message is received before the move");

        // Moves the slot to another primary and back.
        for (var (move, from) = (1, redis.Cluster.Topology.Primaries[1]); move <= 2; move++)
        {
            var to = redis.Cluster.Topology.Primaries[move == 1 ? 2 : 1];
            var heardBefore = listener.Heard.Count;
            var formerShard = other.Deployment.PrimaryOf(tag);
            await redis.Cluster.MoveSlotAsync(slot, from, to);
            from = to;

            // A new connection can report a gap too. Without this wait, the slot could be back before the subscriber has noticed.
            await Eventually.TrueAsync(() => other.Deployment.PrimaryOf(tag) != formerShard, "the subscriber knows the new shard");

            // The former node keeps delivering messages until the subscriber has noticed the move.
            await Eventually.TrueAsync(() => listener.Heard.Skip(heardBefore).OfType<ChannelGap>().Any(), "the gap is reported");

            // Retries, because messages are lost if they are published before the subscriber has reconnected.
            await Eventually.TrueAsync(async () =>
            {
                await topic.BroadcastAsync(new Said($"after {move}"));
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
}
