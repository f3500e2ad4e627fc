using AspireRedis.Coordination.Failover;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Lets tests read and change streams directly, without the library.</summary>
internal static class StreamInspection
{
    public static async Task AppendNumbersAsync(this TestClient client, string key, int first, int count)
    {
        // A batch, because the order of concurrent calls is not guaranteed.
        await client.Producer.AppendAsync(Numbered.Topic(key), [.. Enumerable.Range(first, count).Select(n => new Numbered(n))]);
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

    public static async Task<long> PendingOfAsync(this IDatabase database, string key, string group, string consumer)
        => (await database.StreamPendingAsync(key, group)).Consumers?.Where(c => c.Name == consumer).Sum(c => c.PendingMessageCount) ?? 0;

    public static int[] Numbers(this IEnumerable<StreamMessage<Numbered>> messages) => [.. messages.Select(m => m.Value.Number).Order()];

    public static Dictionary<string, string> Fields(this StreamEntry entry)
        => entry.Values.ToDictionary(v => (string)v.Name!, v => (string)v.Value!);
}
