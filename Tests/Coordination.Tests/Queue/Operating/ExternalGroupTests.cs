using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Checks a group that another program reads with XREADGROUP and XACK.</summary>
[Trait("Speed", "Fast")]
public sealed class ExternalGroupTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Group_that_reads_an_old_backlog_is_not_silent()
    {
        const string Key = "{old}";
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        foreach (var id in new[] { "1-1", "1-2", "1-3" })
        {
            await client.Database.StreamAddAsync(Key, "number", 1, id);
        }

        await client.Database.StreamCreateConsumerGroupAsync(Key, "node", "0");
        Assert.True(await client.Groups.DescribeAsync(Key, "node") is { State: ConsumerGroupState.NotReading, SilentFor.TotalDays: > 7 });

        await client.Database.StreamReadGroupAsync(Key, "node", "one", count: 1);

        var status = await client.Groups.DescribeAsync(Key, "node");
        Assert.True(status is { IsExternal: true, Lag: 2, Pending: 1, Consumers: 1, SilentFor.TotalHours: < 1 }, $"{status}");
    }

    [Fact]
    public async Task Group_is_no_longer_external_once_the_library_reads_in_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StreamCreateConsumerGroupAsync("{adopted}", "g", "0");

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{adopted}"), new() { Group = "g" });
        await group.Heartbeats.WaitAsync(1);

        Assert.False((await client.Groups.DescribeAsync("{adopted}", "g"))!.IsExternal);
    }

    [Fact]
    public async Task Trimming_and_erasure_keep_the_position_and_the_consumers()
    {
        const string Key = "{kept}";
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic(Key);
        await client.PublishAsync(topic, Enumerable.Range(0, 500).Select(number => new Numbered(number)));
        await client.Database.StreamCreateConsumerGroupAsync(Key, "node", "0");
        var done = await client.Database.StreamReadGroupAsync(Key, "node", "quick", count: 300);
        await client.Database.StreamAcknowledgeAsync(Key, "node", Array.ConvertAll(done, entry => entry.Id));
        await client.Database.StreamReadGroupAsync(Key, "node", "slow", count: 1);

        var erased = await client.GroupsOf(topic).EraseAsync<Numbered>(numbered => numbered.Number is 299 or 300 or 301);
        var trimmed = await new StreamTrimmer(client.Deployment).TrimAsync(Key, TimeSpan.Zero);

        Assert.Equal(new ErasedEvents(1, 2), erased);
        Assert.InRange(trimmed, 1, 299);
        Assert.True(await client.Groups.DescribeAsync(Key, "node") is { IsExternal: true, Pending: 1, Consumers: 2 });
        Assert.Equal([300], NumbersOf(await client.Database.StreamReadGroupAsync(Key, "node", "slow", "0")));
        Assert.Equal(Enumerable.Range(301, 199), NumbersOf(await client.Database.StreamReadGroupAsync(Key, "node", "quick")));
    }

    private static IEnumerable<int> NumbersOf(StreamEntry[] entries) => entries.Select(entry => (int)entry["number"]);
}
