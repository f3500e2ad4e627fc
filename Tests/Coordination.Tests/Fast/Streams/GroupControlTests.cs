using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

/// <summary>Tests pauses and limits, which apply to all instances of a group.</summary>
public sealed class GroupControlTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Deleted_group_no_longer_exists()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Groups.CreateAsync("{deleted}", "g", StartPosition.Beginning);

        await client.Groups.DeleteAsync("{deleted}", "g");

        Assert.Null(await client.Groups.DescribeAsync("{deleted}", "g"));
    }

    [Fact]
    public async Task Pausing_a_group_also_covers_partitions_that_it_joins_later()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("half", 2);
        var (groups, first, second) = (client.GroupsOf(topic), topic.Type.Stream.Parts[0], topic.Type.Stream.Parts[1]);
        Assert.False(await groups.PauseAsync("half", "g"));
        await RedisConsumerGroups.CreateAsync(client.Deployment, first, "g", StartPosition.Beginning, default);
        Assert.False((await groups.DescribeAsync("half", "g"))!.IsPaused);

        Assert.True(await groups.PauseAsync("half", "g"));

        await groups.CreateAsync("half", "g", StartPosition.Beginning);
        Assert.True((await RedisConsumerGroups.DescribeAsync(client.Deployment, second, "g", default))!.IsPaused);
    }

    [Fact]
    public async Task Instances_share_the_concurrency_limit()
    {
        await using var first = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var second = await TestClient.ConnectAsync(redis.ConnectionString);
        await first.AppendNumbersAsync("{few}", 0, 40);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var one = Run(first);
        await using var other = Run(second);

        // Each instance asks for one more permit.
        var queue = new LeaseKeys("ratelimit:group-concurrency:{few}").Companion("concurrency:queue");
        await Eventually.TrueAsync(async () => await first.Database.ListLengthAsync(queue) == 2
            && one.Received.Count + other.Received.Count == 3, "three handlers run, and both instances wait for a permit");

        gate.SetResult();
        await Eventually.TrueAsync(() => one.Received.Count + other.Received.Count == 40, "all events are handled");

        RunningGroup<Numbered> Run(TestClient client)
            => new(client, Numbered.Topic("{few}"), new() { Group = "few", BatchSize = 1, MaxGroupConcurrency = 3 }, (_, _) => gate.Task);
    }
}
