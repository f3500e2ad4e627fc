using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests entries with many fields, because Lua's unpack supports fewer than 8,000 values.</summary>
[Trait("Speed", "Fast")]
public sealed class WideEntryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Entry_with_thousands_of_fields_is_dead_lettered_and_requeued_intact()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        NameValueEntry[] fields =
        [
            new("event_type", "numbered"), new("schema_version", 1), new("event_id", "wide-1"),
            .. Enumerable.Range(0, 5000).Select(n => new NameValueEntry($"field:{n}", $"5:{n},\r\n\0")),
            new("number", 7),
        ];
        await client.Database.StreamAddAsync("{wide}", fields);
        var healed = false;
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{wide}"), new() { Group = "g", MaxDeliveries = 1 },
            (_, _) => Volatile.Read(ref healed) ? Task.CompletedTask : throw new InvalidOperationException("no"));

        // Runs twice, because a requeued event can fail again.
        for (var round = 0; round < 2; round++)
        {
            await group.DeadLetteredAsync(round + 1);
            var letter = (await letters.ListAsync("{wide}")).Items.Single();
            Assert.Equal(
                fields.ToDictionary(f => (string)f.Name!, f => (string)f.Value!).OrderBy(f => f.Key),
                letter.Fields.Where(f => f.Key != "only_for_group").OrderBy(f => f.Key));
            Volatile.Write(ref healed, round == 1);
            Assert.NotNull(await letters.RequeueAsync("{wide}", letter.Id));
        }

        await group.ReceivedAsync(3);
        Assert.All(group.Received, m => Assert.Equal(("wide-1", 7), (m.EventId, m.Value.Number)));
        await group.AcknowledgedAsync(1);
        Assert.Equal(0, await client.Database.PendingAsync("{wide}", "g"));
        Assert.Empty((await letters.ListAsync("{wide}")).Items);
    }

    [Fact]
    public async Task Requeued_entry_keeps_its_fields_and_names_its_target_group_only_once()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var id = await client.Database.StreamAddAsync("{narrow}:dead", "dead_group", "g");

        await client.Deployment.EvaluateAsync(
            RedisScript.Load<RedisDeadLetters>("requeue"), ["{narrow}:dead", "{narrow}"], [id, "only_for_group", "g", "number", 7, "wake"]);

        Assert.Equal([new("only_for_group", "g"), new("number", "7")], (await client.Database.StreamRangeAsync("{narrow}"))[0].Values);
    }

    [Fact]
    public async Task Event_with_thousands_of_properties_can_be_appended_by_scripts()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestTopic<Dictionary<string, int>>("{large}", events => events.Name = "large");
        var large = Enumerable.Range(0, 6000).ToDictionary(n => $"p{n}", n => n);

        await client.PublishAsync(topic, [large, large]);

        Assert.Equal([large, large], (await client.Database.StreamRangeAsync(topic.Key)).Select(entry => topic.Decode(entry.Values)));
    }
}
