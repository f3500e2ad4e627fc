using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Lets tests read and change streams directly, without the library.</summary>
internal static class StreamInspection
{
    public static Task AppendNumbersAsync(this TestClient client, string stream, int first, int count)
        => client.PublishAsync(Numbered.Topic(stream), Enumerable.Range(first, count).Select(n => new Numbered(n)));

    /// <summary>Returns the number of pending events of the group <c>g</c> in all partitions.</summary>
    public static async Task<long> PendingAsync(this TestClient client, TestTopic<Numbered> topic)
        => (await Task.WhenAll(topic.Keys.Select(key => client.Database.PendingAsync(key, "g")))).Sum();

    public static async Task<long> LengthAsync(this TestClient client, TestTopic<Numbered> topic)
        => (await Task.WhenAll(topic.Keys.Select(key => client.Database.StreamLengthAsync(key)))).Sum();

    /// <summary>Checks that the events with the first numbers took effect exactly once, and in order for each last digit.</summary>
    public static async Task AssertProgressAsync(this TestClient client, TestTopic<Numbered> topic, int count)
    {
        for (var digit = 0; digit < 10; digit++)
        {
            Assert.Equal(new Progress((count + 9 - digit) / 10), await client.StoreOf(topic).GetAsync<Progress>($"{digit}"));
        }
    }

    /// <summary>Reads <paramref name="count"/> entries as a consumer that never acknowledges them.</summary>
    public static async Task ReadWithoutAcknowledgingAsync(this IDatabase database, string key, string group, string consumer, int count)
    {
        try
        {
            await database.StreamCreateConsumerGroupAsync(key, group, "0");
        }
        catch (RedisServerException e) when (e.HasCode("BUSYGROUP"))
        {
            // The group already exists.
        }
        Assert.Equal(count, (await database.StreamReadGroupAsync(key, group, consumer, ">", count)).Length);
    }

    public static async Task<long> PendingAsync(this IDatabase database, string key, string group)
        => (await database.StreamPendingAsync(key, group)).PendingMessageCount;

    /// <summary>Counts the pending entries whose id is <paramref name="id"/> or higher.</summary>
    public static async Task<long> PendingFromAsync(this IDatabase database, string key, string group, RedisValue id)
        => (await database.StreamPendingMessagesAsync(key, group, 1000, RedisValue.Null, id)).Length;

    public static async Task<long> PendingOfAsync(this IDatabase database, string key, string group, string consumer)
        => (await database.StreamPendingAsync(key, group)).Consumers?.Where(c => c.Name == consumer).Sum(c => c.PendingMessageCount) ?? 0;

    public static int[] Numbers(this IEnumerable<Delivered<Numbered>> messages) => [.. messages.Select(m => m.Value.Number).Order()];

    public static Dictionary<string, string> Fields(this StreamEntry entry)
        => entry.Values.ToDictionary(v => (string)v.Name!, v => (string)v.Value!);
}
