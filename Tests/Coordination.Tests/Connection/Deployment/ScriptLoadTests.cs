using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

/// <summary>Tests the callers of a script that a server lacks, as a new primary does after a failover.</summary>
public sealed class ScriptLoadTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly RedisScript _script = RedisScript.FromText("count", $"return redis.call('INCR', KEYS[1]) -- {Guid.NewGuid()}");
    private readonly string _key = $"{Guid.NewGuid()}";

    [Theory]
    [InlineData(Durability.Memory)]
    [InlineData(Durability.Replica)]
    public async Task Concurrent_calls_send_the_text_once_and_each_run_once(Durability durability)
    {
        const int Calls = 2000;
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        await CountAsync();
        await client.Database.ExecuteAsync("SCRIPT", "FLUSH");
        var before = await client.CallsAsync("eval");

        var counts = await Task.WhenAll(Enumerable.Range(0, Calls).Select(_ => CountAsync()));

        Assert.Equal(Enumerable.Range(2, Calls), counts.Order());
        Assert.Equal(before + 1, await client.CallsAsync("eval"));

        async Task<int> CountAsync() => (int)await client.Commands.EvaluateAsync(_script, [_key], [], new() { Durability = durability });
    }

    [Fact]
    public async Task Waiting_call_sends_the_text_if_the_chosen_caller_ends_without_sending_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var chosen = await client.Shard.ScriptLoads.BeginOrWaitAsync(_script, 0, 0, TimeProvider.System, default);
        var before = await client.CallsAsync("evalsha");
        var counting = CountAsync();
        await Eventually.TrueAsync(async () => await client.CallsAsync("evalsha") > before, "Redis has refused the hash");

        chosen!.End();

        Assert.Equal(1, await counting);

        async Task<int> CountAsync() => (int)await client.Deployment.EvaluateAsync(_script, [_key], []);
    }

    [Fact]
    public async Task Wait_for_a_caller_that_hangs_is_bounded_and_can_be_cancelled()
    {
        var loads = new ScriptLoads();
        var clock = new FakeTimeProvider();
        using var cancellation = new CancellationTokenSource();
        Assert.NotNull(await loads.BeginOrWaitAsync(_script, 0, earlierWaits: 0, clock, default));
        var waiting = loads.BeginOrWaitAsync(_script, 0, earlierWaits: 0, clock, default);
        var cancelled = loads.BeginOrWaitAsync(_script, 0, earlierWaits: 0, clock, cancellation.Token);

        await cancellation.CancelAsync();
        Assert.Null(await cancelled.WaitAsync(Eventually.DefaultBound));
        Assert.False(waiting.IsCompleted);

        clock.Advance(TimeSpan.FromSeconds(1));
        Assert.Null(await waiting.WaitAsync(Eventually.DefaultBound));
        Assert.NotNull(await loads.BeginOrWaitAsync(_script, 0, earlierWaits: 3, clock, default));
    }
}
