using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests which callers share a reading of the consumer groups.</summary>
public sealed class GroupMonitorTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const int Partitions = 8;

    private readonly TestTopic<Numbered> _topic = Numbered.Topic($"shared-{Guid.NewGuid():N}", Partitions);
    private readonly TaskCompletionSource _release = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly FaultyProxy _proxy = new(redis.ConnectionString);
    private TestClient _client = null!;
    private TestClient _watcher = null!;
    private GroupMonitor _monitor = null!;

    private EventStream Stream => _topic.Type.Stream;

    public async ValueTask InitializeAsync()
    {
        _client = await TestClient.ConnectAsync(redis.ConnectionString);
        _watcher = await TestClient.ConnectAsync(_proxy.ConnectionString);
        _monitor = new GroupMonitor(_watcher.Deployment, NullLogger.Instance);
        await _client.GroupsOf(_topic).CreateAsync(_topic.Name, "a", StartPosition.Beginning);
        await _client.GroupsOf(_topic).CreateAsync(_topic.Name, "b", StartPosition.Beginning);

        // This loads the script, so that no later call is repeated.
        await _monitor.ReadAsync(Stream, default);
    }

    public async ValueTask DisposeAsync()
    {
        _release.TrySetResult();
        await _monitor.DisposeAsync();
        await _watcher.DisposeAsync();
        await _client.DisposeAsync();
        _proxy.Dispose();
    }

    [Fact]
    public async Task Concurrent_callers_share_a_reading_even_if_the_first_one_cancels()
    {
        await _client.PublishAsync(_topic, new Numbered(1));
        var before = await _client.CallsAsync("evalsha");
        using var impatience = new CancellationTokenSource();
        _proxy.HoldReplies(_release.Task);
        var first = _monitor.ReadAsync(Stream, impatience.Token);
        Task<IReadOnlyList<ConsumerGroupStatus>>[] others = [_monitor.ReadAsync(Stream, default), _monitor.SampleAsync(Stream, default)];

        await impatience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        _release.SetResult();

        Assert.All(await Task.WhenAll(others), groups => Assert.True(groups is [{ Group: "a", Lag: 1 }, { Group: "b", Lag: 1 }]));
        Assert.Equal(2 * Partitions, await _client.CallsAsync("evalsha") - before);
    }

    [Fact]
    public async Task Caller_after_an_invalidation_starts_a_new_reading()
    {
        var before = await _client.CallsAsync("evalsha");
        _proxy.HoldReplies(_release.Task);
        var earlier = _monitor.ReadAsync(Stream, default);

        _monitor.Invalidate();
        var later = _monitor.ReadAsync(Stream, default);

        _release.SetResult();
        await Task.WhenAll(earlier, later);
        Assert.Equal(2 * 2 * Partitions, await _client.CallsAsync("evalsha") - before);
    }

    [Fact]
    public async Task Sample_with_a_dead_letter_is_reused_until_the_dead_letter_is_deleted()
    {
        var id = await AddDeadLetterAsync();
        await UntilReusedAsync();

        await _client.Database.StreamDeleteAsync(StreamKeys.DeadLettersOf(_topic.KeyOf("0")), [id]);

        Assert.All(await _monitor.SampleAsync(Stream, default), group => Assert.Equal(0, group.DeadLetters));
    }

    [Fact]
    public async Task Sample_with_a_dead_letter_shows_a_new_event()
    {
        await AddDeadLetterAsync();
        await UntilReusedAsync();

        await _client.PublishAsync(_topic, Enumerable.Range(0, 10).Select(number => new Numbered(number)));

        await Eventually.TrueAsync(async () => await _monitor.SampleAsync(Stream, default) is [{ Lag: 10 }, { Lag: 10 }], "the lag is 10");
    }

    [Fact]
    public async Task Reading_shows_an_event_that_no_message_has_announced_at_once()
    {
        await UntilReusedAsync();

        await _client.Database.StreamAddAsync(_topic.Keys.First(), _topic.Encode(new Numbered(1), "1"));

        Assert.True(await _monitor.ReadAsync(Stream, default) is [{ Lag: 1 }, { Lag: 1 }]);
    }

    private async Task<string> AddDeadLetterAsync()
        => (await _client.Database.StreamAddAsync(StreamKeys.DeadLettersOf(_topic.KeyOf("0")), "a", "b"))!;

    private Task UntilReusedAsync() => Eventually.TrueAsync(
        async () =>
        {
            var before = await _client.CallsAsync("evalsha");
            await _monitor.SampleAsync(Stream, default);
            return await _client.CallsAsync("evalsha") == before;
        },
        "a sample needs no script");
}
