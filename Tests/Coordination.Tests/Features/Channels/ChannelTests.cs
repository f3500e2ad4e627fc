using System.Diagnostics;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Features.Channels;

public sealed class ChannelTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Prefix = ",channelPrefix=app:é ";

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Message_arrives_with_its_type_and_trace()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        using var telemetry = new Telemetry();
        var topic = new TestChannel(client.Deployment, "typed");
        var listener = new Listener();
        await using var subscription = await topic.SubscribeAsync(listener);

        using var root = new Activity("request").SetIdFormat(ActivityIdFormat.W3C).Start();
        await topic.BroadcastAsync(new Said("hello", 7));
        root.Stop();

        await Eventually.TrueAsync(() => listener.Heard.OfType<Said>().SequenceEqual([new Said("hello", 7)]), "the message is received");
        await Eventually.TrueAsync(() => telemetry.SpansOf(root).Exists(s => s.Kind == ActivityKind.Consumer), "the consumer's span is recorded");
        var sent = telemetry.SpansOf(root).Single(s => s.Kind == ActivityKind.Producer);
        var processed = telemetry.SpansOf(root).Single(s => s.Kind == ActivityKind.Consumer);
        Assert.Equal(sent.SpanId, processed.ParentSpanId);
        Assert.Equal(sent.SpanId, Assert.Single(processed.Links).Context.SpanId);
        Assert.Equal(("PUBLISH", "process typed"),
            ((string?)sent.GetTagItem("messaging.operation.name"), processed.DisplayName));
        }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Channel_prefix_also_applies_to_messages_published_in_transactions()
    {
        var name = "prefixed";
        var (listener, other) = (new Listener(), new Listener());
        await using var host = await TestHost.StartAsync(redis.ConnectionString + Prefix, app => app
            .ConfigureChannel<Said>(channel => channel.Name = name)
            .AddChannelHandler<Said, Listener>().Services.AddSingleton(listener));
        await using var without = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var another = await new TestChannel(without.Deployment, name).SubscribeAsync(other);

        await host.Get<IChannels>().BroadcastAsync(new Said("by command"));
        await host.Store.WriteAsync(tx => tx.Broadcast(new Said("by transaction")));

        await Eventually.TrueAsync(() => listener.Texts is ["by command", "by transaction"], "both messages are received");
        // The listener can hear of a gap, because a new connection may report late that it is complete.
        Assert.Empty(other.Texts);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Subscriber_is_told_how_many_messages_were_dropped_because_it_was_too_slow()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "slow", capacity: 3);
        var gate = new TaskCompletionSource();
        var listener = new Listener(said => said.Number == 0 ? gate.Task : Task.CompletedTask);
        await using var subscription = await topic.SubscribeAsync(listener);
        await topic.BroadcastAsync(new Said("0"));
        await Eventually.TrueAsync(() => listener.Texts is ["0"], "the handler is busy");
        using var telemetry = new Telemetry();

        for (var i = 1; i <= 10; i++)
        {
            await topic.BroadcastAsync(new Said($"{i}", i));
        }
        await Eventually.TrueAsync(() => telemetry.With("dropped").Count >= 7, "seven messages are dropped");
        gate.SetResult();
        await Eventually.TrueAsync(() => listener.Gaps.Sum(gap => gap.Dropped) == 7, "the gap is reported");
        await topic.BroadcastAsync(new Said("11", 11));

        await Eventually.TrueAsync(() => listener.Texts.Contains("11"), "new messages are received");
        Assert.Equal(["0", "1", "2", "3", "11"], listener.Texts);
        // A new connection may report late that it is complete, which adds a gap of the other kind at any place.
        var heard = listener.Heard.Where(item => item is not ChannelGap { Reason: ChannelGapReason.Interrupted }).ToList();
        Assert.All(heard[4..^1], item => Assert.IsType<ChannelGap>(item));
        Assert.Equal(7, heard[4..^1].Sum(gap => ((ChannelGap)gap).Dropped));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Notice_about_lost_messages_does_not_use_up_buffer_capacity()
    {
        var buffer = new ChannelBuffer(capacity: 1);
        buffer.AddGap(ChannelGapReason.Interrupted, 0);

        Assert.True(buffer.Add("first"));
        Assert.False(buffer.Add("second"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Bad_messages_do_not_block_a_subscription_and_disposal_stops_delivery()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "odd");
        var listener = new Listener(said => said.Text == "bad" ? throw new InvalidOperationException("no") : Task.CompletedTask);
        var subscription = await topic.SubscribeAsync(listener);

        string[] odds =
            ["", "[]", "{}", "null", """{"event_type":"other","data":{"Text":"x"}}""", """{"event_type":"odd","data":null}"""];
        foreach (var odd in odds)
        {
            await client.Database.PublishAsync(topic.Channel, odd);
        }
        await topic.BroadcastAsync(new Said("bad"));
        await topic.BroadcastAsync(new Said("good"));
        await Eventually.TrueAsync(() => listener.Texts is ["bad", "good"], "the valid message is received");

        await subscription.DisposeAsync();
        Assert.Equal(0, await client.Database.PublishAsync(topic.Channel, "late"));
        // Compares only the messages, because a subscription that connects late also reports a gap.
        Assert.Equal(["bad", "good"], listener.Texts);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Blank_channel_name_is_rejected()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Assert.ThrowsAsync<InvalidOperationException>(() => new TestChannel(client.Deployment, " ").BroadcastAsync(new Said("x")));
    }

    [Fact]
    public async Task Subscription_reports_a_lost_connection_and_then_resumes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "cut");
        var listener = new Listener();
        await using var subscription = await topic.SubscribeAsync(listener);
        await topic.BroadcastAsync(new Said("before"));
        await Eventually.TrueAsync(() => listener.Texts.Count == 1, "the message is received");

        var earlierGaps = listener.Gaps.Count;
        await client.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "pubsub");

        // A new connection may report a needless gap, so a gap alone does not prove that the client has subscribed again.
        await Eventually.TrueAsync(async () => listener.Gaps.Count > earlierGaps
            && (int)(await client.Database.ExecuteAsync("PUBSUB", "NUMSUB", "cut"))[1] == 1, "the gap is reported");
        await topic.BroadcastAsync(new Said("after"));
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
        await host.Get<IChannels>().BroadcastAsync(new Said("hello"));
        await Eventually.TrueAsync(() => listener.Texts is ["hello"], "the message is received");
    }

    [Fact]
    public async Task Unreadable_message_is_reported_as_a_gap_until_the_handler_succeeds()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "newer");
        var unreadable = new ChannelGap(ChannelGapReason.Unreadable, 1);
        var received = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var hasFailed = false;
        var listener = new Listener(_ => Task.FromResult(received.TrySetResult()), FailOnce);
        await using var subscription = await topic.SubscribeAsync(listener);

        await client.Database.PublishAsync(topic.Channel, """{"event_type":"newer","data":{"number":1.5}}""");
        await topic.BroadcastAsync(new Said("next"));

        await received.Task.WaitAsync(Eventually.DefaultBound);
        var heard = listener.Heard.Where(item => item is not ChannelGap { Reason: ChannelGapReason.Interrupted });
        Assert.Equal([unreadable, unreadable, new Said("next")], heard);

        void FailOnce(ChannelGap gap)
        {
            if (gap == unreadable && !Interlocked.Exchange(ref hasFailed, true))
            {
                throw new IOException("The cache is unavailable.");
            }
        }
    }
}
