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

        await Eventually.TrueAsync(async () => await client.Database.KeyExistsAsync([$"{Key}:instances:g", $"{Key}:dead"]) == 2,
            "the event has failed, and the consumer is registered");
        Assert.Equal(["events:numbered:partitions", Key, $"{Key}:dead", $"{Key}:instances:g"],
            (await KeysAsync(client)).Where(key => !key.StartsWith("commit:{default}:", StringComparison.Ordinal)).Order(StringComparer.Ordinal));
    }

    private static async Task<HashSet<string>> KeysAsync(TestClient client)
        => [.. ((RedisResult[])(await client.Database.ExecuteAsync("KEYS", "*"))!).Select(k => (string)k!)];
}
