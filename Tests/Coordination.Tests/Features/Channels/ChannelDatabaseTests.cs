using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Features.Channels;

/// <summary>Tests environments that share a server, and are separated only by their databases.</summary>
[Trait("Speed", "Fast")]
public sealed class ChannelDatabaseTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(",defaultDatabase=1", "", false)]
    [InlineData("", ",defaultDatabase=1", false)]
    [InlineData(",defaultDatabase=12", ",defaultDatabase=1", false)]
    [InlineData(",defaultDatabase=0", "", true)]
    [InlineData(",defaultDatabase=1", ",defaultDatabase=1", true)]
    [InlineData(",defaultDatabase=1,channelPrefix=shop:", ",defaultDatabase=2,channelPrefix=shop:", true)]
    public async Task Message_reaches_another_database_only_with_a_shared_prefix(string from, string to, bool arrives)
    {
        await using var sender = await TestHost.StartAsync(redis.ConnectionString + from);
        await using var receiver = await TestHost.StartAsync(redis.ConnectionString + to);
        var listener = new Listener();
        await using var subscription = await receiver.Get<IChannels>().SubscribeAsync(listener);

        await sender.Get<IChannels>().BroadcastAsync(new Said("by command"));
        await sender.Store.WriteAsync(tx => tx.Broadcast(new Said("by transaction")));
        await receiver.Get<IChannels>().BroadcastAsync(new Said("last"));

        await Eventually.TrueAsync(() => listener.Texts.Contains("last"), "the receiver's own message arrives");
        string[] expected = arrives ? ["by command", "by transaction", "last"] : ["last"];
        Assert.Equal(expected, listener.Texts);
    }

    [Fact]
    public async Task Message_of_a_release_that_names_no_database_arrives()
    {
        await using var receiver = await TestHost.StartAsync(
            $"{redis.ConnectionString},defaultDatabase=1", app => app.ConfigureChannel<Said>(channel => channel.Name = "earlier"));
        var listener = new Listener();
        await using var subscription = await receiver.Get<IChannels>().SubscribeAsync(listener);

        await receiver.Database.PublishAsync(
            RedisChannel.Literal("earlier"), """{"event_id":"1","event_type":"earlier","data":{"text":"hello"}}""");

        await Eventually.TrueAsync(() => listener.Texts is ["hello"], "the message arrives");
    }
}
