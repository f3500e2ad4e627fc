using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

public sealed class EventBrowserTests
{
    [Fact]
    public async Task Pending_event_is_not_listed_as_done_when_many_pending_entries_before_it_were_deleted()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{deleted}");
        var events = Enumerable.Range(0, (3 * EventBrowser.MaxEntries) + 1).Select(number => new Numbered(number));
        await client.PublishAsync(topic, events);
        await client.Database.StreamCreateConsumerGroupAsync(topic.Key, "g", "0");
        var delivered = await client.Database.StreamReadGroupAsync(topic.Key, "g", "consumer");
        var ids = Array.ConvertAll(delivered, entry => entry.Id);
        await client.Database.StreamAcknowledgeAsync(topic.Key, "g", ids[0]);
        await client.Database.StreamDeleteAsync(topic.Key, ids[1..^1]);

        var browser = new EventBrowser(client.Deployment, topic.Types);
        var rows = await browser.ReadAsync(new(topic.Name, "g", EventState.Done, null), default).ToListAsync();

        var done = Assert.Single(rows, row => row.Event is not null);
        Assert.Equal((string?)ids[0], done.Event!.Id);
    }

    [Fact]
    public async Task Next_page_omits_events_whose_state_has_changed_since_the_previous_page()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{moved}");
        await client.PublishAsync(topic, Enumerable.Range(0, 6).Select(number => new Numbered(number)));
        var entries = await client.Database.StreamRangeAsync(topic.Key);
        var ids = Array.ConvertAll(entries, entry => entry.Id.ToString());
        await client.Database.StreamCreateConsumerGroupAsync(topic.Key, "g", position: ids[2]);
        var browser = new EventBrowser(client.Deployment, topic.Types);

        // The group has passed the cursor.
        Assert.Equal(ids[3..], await ReadAsync(EventState.Waiting, ids[0]));
        // The group was restarted at an entry before the cursor.
        Assert.Equal([ids[2], ids[1], ids[0]], await ReadAsync(EventState.Done, ids[5]));
        // These cursors are still valid.
        Assert.Equal(ids[4..], await ReadAsync(EventState.Waiting, ids[3]));
        Assert.Equal([ids[1], ids[0]], await ReadAsync(EventState.Done, ids[2]));
        // An operator can still open an event of the previous page.
        Assert.Equal([ids[0]], await ReadAsync(EventState.Waiting, ids[0], isSingle: true));

        ValueTask<List<string>> ReadAsync(EventState state, string position, bool isSingle = false)
        {
            var query = new EventQuery(topic.Name, "g", state, $"0/{position}") { IsSingle = isSingle };
            return browser.ReadAsync(query, default).Select(row => row.Event!.Id).ToListAsync();
        }
    }
}
