using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Full.PubSub;

public sealed class ChannelTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Subscription_reports_a_lost_connection_and_then_resumes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "cut");
        var listener = new Listener();
        await using var subscription = await topic.SubscribeAsync(listener);
        await topic.SendAsync(new Said("before"));
        await Eventually.TrueAsync(() => listener.Texts.Count == 1, "the message is received");

        var earlierGaps = listener.Gaps.Count;
        await client.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "pubsub");

        // A new connection may report a needless gap, so a gap alone does not prove that the client has subscribed again.
        await Eventually.TrueAsync(async () => listener.Gaps.Count > earlierGaps
            && (int)(await client.Database.ExecuteAsync("PUBSUB", "NUMSUB", "cut"))[1] == 1, "the gap is reported");
        await topic.SendAsync(new Said("after"));
        await Eventually.TrueAsync(() => listener.Texts is ["before", "after"], "the next message is received");
        Assert.All(listener.Gaps, gap => Assert.Equal(ChannelGapReason.Interrupted, gap.Reason));
    }

    [Fact]
    public async Task Channel_handler_survives_a_start_without_Redis()
    {
        await using var own = await OwnServers.StartAsync();
        own.Server.Kill();
        var listener = new Listener();
        await using var host = await TestHost.StartAsync(
            $"{own.ConnectionString},connectTimeout=200", app => app.AddChannelHandler<Said, Listener>().Services.AddSingleton(listener));

        await own.Server.StartAsync();

        await Eventually.TrueAsync(() => listener.Gaps.Count > 0, "the handler learns that it may have missed messages");
        await host.Get<IChannels>().SendAsync(new Said("hello"));
        await Eventually.TrueAsync(() => listener.Texts is ["hello"], "the message is received");
    }
}
