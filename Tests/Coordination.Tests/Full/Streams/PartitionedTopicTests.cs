using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>
/// Tests partition names and hashes, and the stored number of partitions. The partition key of a number is its last digit.
/// </summary>
public sealed class PartitionedTopicTests
{
    [Fact]
    public async Task Stream_without_partitions_has_its_keys_in_the_default_partition()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = new TestTopic<Numbered>(null);
        const string Key = "events:numbered:{default}";
        await using var group = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MaxDeliveries = 1, MinIdle = TimeSpan.FromSeconds(3) }, (_, _) => throw new InvalidOperationException("always"));

        await client.PublishAsync(topic, new Numbered(1));

        await group.DeadLetteredAsync(1);
        var keys = await KeysAsync(client);
        Assert.Empty(new[] { "events:numbered:partitions", Key, $"{Key}:dead" }.Except(keys));
        Assert.All(keys.Except(["events:numbered:partitions"]), key => Assert.Contains("{default}", key, StringComparison.Ordinal));
    }

    private static async Task<HashSet<string>> KeysAsync(TestClient client)
        => [.. ((RedisResult[])(await client.Database.ExecuteAsync("KEYS", "*"))!).Select(k => (string)k!)];
}
