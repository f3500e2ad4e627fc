using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Common;

/// <summary>
/// Tests that background work does not keep the ambient data of the request that started it, such as its trace and log scopes.
/// </summary>
[Trait("Speed", "Fast")]
public sealed class BackgroundTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly AsyncLocal<string?> s_request = new();

    private readonly TaskCompletionSource<string?> _seen = new();

    [Fact]
    public async Task Channel_handler_does_not_inherit_the_context_of_the_subscribing_request()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = new TestChannel(client.Deployment, "ambient");
        s_request.Value = "request";
        await using var subscription = await topic.SubscribeAsync(new Listener(_ => SeeAsync()));
        await topic.BroadcastAsync(new Said("hello"));

        Assert.Null(await _seen.Task.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Event_handler_does_not_inherit_the_context_of_the_request_that_started_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        s_request.Value = "request";
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{ambient:stream}"), new() { Group = "g" }, (_, _) => SeeAsync());
        await client.AppendNumbersAsync("{ambient:stream}", 0, 1);

        Assert.Null(await _seen.Task.WaitAsync(Eventually.DefaultBound));
    }

    private Task SeeAsync()
    {
        _seen.TrySetResult(s_request.Value);
        return Task.CompletedTask;
    }
}
