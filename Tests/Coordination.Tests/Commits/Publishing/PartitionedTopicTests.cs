using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Publishing;

/// <summary>
/// Tests partition names and hashes, and the stored number of partitions. The partition key of a number is its last digit.
/// </summary>
public sealed class PartitionedTopicTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The expected values are from Python's binascii.crc_hqx(key, 0), the CRC16/XMODEM that Redis Cluster uses. They must never change.
    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("", 0, 0, 0)]
    [InlineData("123456789", 12739, 3, 3)]
    [InlineData("order-1", 25282, 2, 2)]
    [InlineData("order-2", 21153, 1, 1)]
    [InlineData("{order}-2", 12101, 1, 5)]
    [InlineData("naïve ☕", 42128, 0, 0)]
    [InlineData("01890a5d-ac96-774b-bcce-b302099a8057", 17662, 2, 14)]
    public void Partition_is_the_CRC16_of_the_key_modulo_the_partition_count(
        string key, int crc, int ofFour, int ofSixteen)
    {
        Assert.Equal(crc, AspireRedis.Coordination.Connection.KeySlot.Crc16(System.Text.Encoding.UTF8.GetBytes(key)));
        Assert.Equal(ofFour, new Partitions("p", 4).NumberOf(key));
        Assert.Equal(ofSixteen, new Partitions("p", 16).NumberOf(key));
        Assert.Equal(0, new Partitions("p", 1).NumberOf(key));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task All_keys_of_a_partition_share_its_hash_tag()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("events:n", 4);
        await using var group = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MaxDeliveries = 1, MinIdle = TimeSpan.FromSeconds(10) },
            (message, token) => message.Value.Number < 10 ? throw new InvalidOperationException("the first of each key")
                : Progress.AdvanceAsync(message.Context, message.Value, token));

        await client.PublishAsync(topic, Enumerable.Range(0, 20).Select(n => new Numbered(n)));

        await Eventually.TrueAsync(async () => group.Received.Count == 20
            && await client.GroupsOf(topic).DescribeAsync(topic.Name, "g") is { Pending: 0, DeadLetters: 10 }, "all events have ended");
        // These keys belong to the whole stream or record type.
        var keys = await KeysAsync(client);
        string[] whole = ["events:n:partitions", "progress-events:n:partitions"];
        Assert.Superset(whole.ToHashSet(), keys);
        Assert.All(keys.Except(whole), key => Assert.Matches(@"^[^{]*\{numbers:[0-3]\}[^{]*$", key));
        Assert.Equal("events:n:{numbers:3}", topic.Keys.Last());
        foreach (var suffix in (string[])["", ":dead"])
        {
            Assert.Contains($"{topic.KeyOf("0")}{suffix}", keys);
        }
        Assert.Contains(keys, key => key.StartsWith($"handled:{topic.Partitions!.TagOf("0")}:events:n:g:", StringComparison.Ordinal));
        foreach (var key in topic.Keys)
        {
            Assert.All(await client.Database.StreamRangeAsync(key), e => Assert.Equal(key, topic.KeyOf($"{(int)e["number"] % 10}")));
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Mismatched_partition_count_is_rejected_and_the_error_names_both_counts()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Numbered.Topic("fixed", 4), new Numbered(1));

        foreach (var (other, named) in ((TestTopic<Numbered>, string)[])[
            (Numbered.Topic("fixed", 8), "8 partitions"), (Numbered.Topic("fixed"), "the default partition"),
            (Numbered.Topic("fixed", 4).With(events => events.Partitions = new("other", 4)), "4 partitions 'other'")])
        {
            var refused = await Assert.ThrowsAsync<PartitionException>(() => client.PublishAsync(other, new Numbered(2)));
            Assert.Matches($"4 partitions 'numbers' in Redis, but this process uses {named}", refused.Message);
            await Assert.ThrowsAsync<PartitionException>(
                () => client.StoreOf(other).WriteAsync(tx => tx.Schedule(new Numbered(2), TimeSpan.Zero)));
            var group = new RunningGroup<Numbered>(client, other, new() { Group = "g" });
            await Assert.ThrowsAsync<PartitionException>(() => group.Completion.WaitAsync(Eventually.DefaultBound));
        }

        await client.PublishAsync(Numbered.Topic("fixed", 4), new Numbered(3));
        Assert.Equal(2, await client.LengthAsync(Numbered.Topic("fixed", 8)));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Existing_unpartitioned_stream_cannot_be_partitioned()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Numbered.Topic("undivided"), new Numbered(1));

        await Assert.ThrowsAsync<PartitionException>(() => client.PublishAsync(Numbered.Topic("undivided", 4), new Numbered(2)));

        Assert.Equal(0, await client.LengthAsync(Numbered.Topic("undivided", 4)));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Invalid_partition_settings_are_rejected()
    {
        Assert.Throws<ArgumentException>(() => new Partitions("a{b", 4));
        Assert.Throws<ArgumentOutOfRangeException>(() => new Partitions("a", 0));
        Assert.Throws<ArgumentOutOfRangeException>(() => new Partitions("a", Partitions.MaxCount + 1));
        Assert.Throws<InvalidOperationException>(() => Numbered.Topic("{t}", 4));
        Assert.Throws<ArgumentException>(
            () => Numbered.Topic("t", 4).With(events => events.PartitionKey = _ => null!).Type.PartitionKeyOf(new Numbered(1)));
    }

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
