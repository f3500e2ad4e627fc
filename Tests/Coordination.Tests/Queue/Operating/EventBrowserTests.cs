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
}
