using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

public abstract class DeadLettersCases(IRedisFixture redis)
{
    [Fact]
    public async Task Dead_letters_are_listed_by_group_in_pages_with_all_their_details()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        var entries = await FailAsync(client, "{paged}", "g", 25);
        await FailAsync(client, "{paged}", "h", 0);

        var first = await letters.ListAsync("{paged}", Of("g"), count: 10);
        var second = await letters.ListAsync("{paged}", Of("g"), first.Next, 10);
        var third = await letters.ListAsync("{paged}", Of("g"), second.Next, 10);

        Assert.Equal((10, 10, 5), (first.Items.Count, second.Items.Count, third.Items.Count));
        Assert.Null(third.Next);
        var all = first.Items.Concat(second.Items).Concat(third.Items).ToList();
        // Sorts the entries, because handlers run concurrently.
        Assert.Equal(entries.Order(), all.Select(l => l.EntryId).Order());
        var letter = all.Single(l => l.Fields["number"] == "0");
        Assert.Equal(("{paged}", "g", 2), (letter.Stream, letter.Group, letter.Deliveries));
        Assert.Contains("InvalidOperationException: no", letter.Reason, StringComparison.Ordinal);
        Assert.InRange(letter.At, DateTimeOffset.UtcNow.AddMinutes(-5), DateTimeOffset.UtcNow.AddMinutes(5));
        Assert.DoesNotContain(letter.Fields.Keys, k => k.StartsWith("dead_", StringComparison.Ordinal));
        Assert.Equal(letter with { Fields = letter.Fields },
            (await letters.FindAsync("{paged}", letter.Id))! with { Fields = letter.Fields });
        Assert.Equal(50, (await letters.ListAsync("{paged}")).Items.Count);
        Assert.Empty((await letters.ListAsync("no-such-stream")).Items);
        Assert.Null(await letters.FindAsync("{paged}", "1-1"));
    }

    [Fact]
    public async Task Requeued_dead_letter_keeps_its_event_id_and_is_handled_only_by_its_own_group()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        await FailAsync(client, "{requeued}", "g", 1);
        var letter = (await letters.ListAsync("{requeued}")).Items.Single();
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{requeued}"), new() { Group = "other" });
        await other.ReceivedAsync(1);

        var id = await letters.RequeueAsync("{requeued}", letter.Id);

        Assert.NotNull(id);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{requeued}"), new() { Group = "g" });
        await group.ReceivedAsync(1);
        var message = group.Received.Single();
        Assert.Equal((id, letter.Fields["event_id"], 1L, new Numbered(0)),
            (message.EntryId, message.EventId, message.DeliveryCount, message.Value));
        Assert.Empty((await letters.ListAsync("{requeued}")).Items);
        Assert.Null(await letters.RequeueAsync("{requeued}", letter.Id));
        await Eventually.TrueAsync(async () => (await client.Database.StreamGroupInfoAsync("{requeued}"))
            .All(g => g is { PendingMessageCount: 0, Lag: 0 }), "both groups have handled the event");
        Assert.Single(other.Received);
    }

    [Fact]
    public async Task Dead_letter_that_fails_again_can_be_requeued_again()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        await FailAsync(client, "{twice}", "g", 1);
        await letters.RequeueAsync("{twice}", (await letters.ListAsync("{twice}")).Items.Single().Id);
        await FailAsync(client, "{twice}", "g", 0, 1);

        Assert.Equal(new(1, null), await letters.RequeueAllAsync("{twice}", Of("g")));

        var entry = (await client.Database.StreamRangeAsync("{twice}")).Last();
        Assert.Equal("only_for_group", entry.Values[0].Name);
        Assert.Single(entry.Values, v => v.Name == "only_for_group");
        Assert.Equal("0", entry.Fields()["number"]);
    }

    [Fact]
    public async Task Dead_letter_is_kept_when_requeuing_it_fails()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        await FailAsync(client, "{in-the-way}", "g", 1);
        var letter = (await letters.ListAsync("{in-the-way}")).Items.Single();
        await client.Database.KeyDeleteAsync("{in-the-way}");
        await client.Database.StringSetAsync("{in-the-way}", "no stream");

        await Assert.ThrowsAsync<RedisServerException>(() => letters.RequeueAsync("{in-the-way}", letter.Id));

        Assert.Equal(letter.Id, (await letters.ListAsync("{in-the-way}")).Items.Single().Id);
    }

    [Fact]
    public async Task Requeuing_covers_all_dead_letters_of_a_group_except_deleted_ones()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        await FailAsync(client, "{many}", "g", 20);
        await FailAsync(client, "{many}", "h", 0);
        var removed = (await letters.ListAsync("{many}", Of("g"))).Items[7];
        Assert.True(await letters.DeleteAsync("{many}", removed.Id));
        Assert.False(await letters.DeleteAsync("{many}", removed.Id));

        Assert.Equal(new(19, null), await letters.RequeueAllAsync("{many}", Of("g")));

        Assert.Equal(20, (await letters.ListAsync("{many}")).Items.Count);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{many}"), new() { Group = "g" });
        await group.ReceivedAsync(19);
        Assert.Equal(Enumerable.Range(0, 20)
            .Where(n => n != int.Parse(removed.Fields["number"], System.Globalization.CultureInfo.InvariantCulture)),
            group.Received.Numbers());
    }

    [Fact]
    public async Task Dead_letters_that_match_a_filter_are_counted_and_requeued_once_in_batches()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        await FailAsync(client, "{filtered}", "g", 5);
        await FailAsync(client, "{filtered}", "h", 0);
        var late = new DeadLetterFilter { Groups = ["g"], Reason = "INVALIDoperation", EventType = "numbered" };
        DeadLetterFilter[] none =
        [
            late with { Reason = "timeout" }, late with { EventType = "other" }, late with { Groups = ["i"] },
            late with { OlderThan = TimeSpan.FromHours(1) },
        ];
        foreach (var filter in none)
        {
            Assert.Equal(new(0, null), await letters.CountAsync("{filtered}", filter));
        }
        Assert.Equal(new(5, null), await letters.CountAsync("{filtered}", late with { OlderThan = TimeSpan.Zero }));
        Assert.Equal(10, (await letters.ListAsync("{filtered}")).Items.Count);

        var first = await letters.RequeueAllAsync("{filtered}", late, count: 3);
        // The requeued events fail again in the meantime. The next batch must not include them.
        await FailAsync(client, "{filtered}", "g", 0, 3);
        // Repeats the call, as a client would if the reply was lost.
        Assert.Equal(2, (await letters.CountAsync("{filtered}", late, first.Next)).Count);
        var second = await letters.RequeueAllAsync("{filtered}", late, first.Next, count: 3);

        Assert.Equal((3, new DeadLetterBatch(2, null)), (first.Count, second));
        Assert.Equal(3, (await letters.ListAsync("{filtered}", Of("g"))).Items.Count);
        Assert.Equal(5, (await letters.ListAsync("{filtered}", Of("h"))).Items.Count);
    }

    [Fact]
    public async Task Bad_input_is_rejected()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var letters = client.DeadLetters;
        Assert.Null(await letters.FindAsync("s", "x"));
        await Assert.ThrowsAsync<ArgumentException>("stream", () => letters.ListAsync(" "));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("count", () => letters.ListAsync("s", count: 0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("count", () => letters.RequeueAllAsync("s", new DeadLetterFilter(), count: 0));
        await Assert.ThrowsAsync<ArgumentException>("cursor", () => letters.CountAsync("s", new DeadLetterFilter(), "1-1"));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("count", () => letters.ListAsync("s", count: IDeadLetters.MaxPage + 1));
    }

    private static DeadLetterFilter Of(string group) => new() { Groups = [group] };

    /// <summary>Appends events, and runs a group whose handler fails until all events are dead letters.</summary>
    private static async Task<IEnumerable<string>> FailAsync(TestClient client, string key, string groupName, int count,
        int? deadAfterwards = null)
    {
        await client.PublishAsync(Numbered.Topic(key), Enumerable.Range(0, count).Select(n => new Numbered(n)));
        var entries = (await client.Database.StreamRangeAsync(key)).Select(e => (string)e.Id!).ToList();
        var before = await client.Database.StreamLengthAsync($"{key}:dead");
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic(key),
            new() { Group = groupName, MaxConcurrency = 1, MaxDeliveries = 2, RetryDelay = TimeSpan.FromMilliseconds(1),
            MaxRetryDelay = TimeSpan.FromMilliseconds(1) }, (_, _) => throw new InvalidOperationException("no"));
        await Eventually.TrueAsync(
            async () => await client.Database.StreamLengthAsync($"{key}:dead") == before + (deadAfterwards ?? entries.Count),
            "all events are dead letters");
        return entries;
    }
}

[Trait("Speed", "Fast")]
public sealed class DeadLettersTests(RedisFixture redis) : DeadLettersCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterDeadLettersTests(ClusterFixture redis) : DeadLettersCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelDeadLettersTests(SentinelFixture redis) : DeadLettersCases(redis);
