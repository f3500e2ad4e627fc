using AspireRedis.Harness;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests the warning for a new group that cannot get the oldest events.</summary>
[Trait("Speed", "Fast")]
public sealed class TrimmedStreamTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Group = "figures";

    private readonly string _stream = $"credits-{Guid.NewGuid():N}";

    [Fact]
    public async Task New_group_of_a_trimmed_stream_warns_once_and_stays_healthy()
    {
        await PublishAndTrimAsync();

        await using var first = await HandleAllAsync(_ => { });
        await using var second = await HandleAllAsync(_ => { });

        Assert.Contains("Earlier events have been deleted", Assert.Single(WarningsOf(first)), StringComparison.Ordinal);
        Assert.Empty(WarningsOf(second));
        Assert.Equal(HealthStatus.Healthy, (await first.ConsumerHealthAsync()).Status);
    }

    [Fact]
    public async Task New_group_that_skips_earlier_events_does_not_warn()
    {
        await PublishAndTrimAsync();

        await using var host = await HandleAllAsync(options => options.StartAt = StartPosition.At(DateTimeOffset.UtcNow));

        Assert.Empty(WarningsOf(host));
    }

    [Fact]
    public async Task New_group_of_the_library_does_not_warn()
    {
        await PublishAndTrimAsync();

        await using var host = await HandleAllAsync(options => options.DeleteHandled = true);

        Assert.Empty(WarningsOf(host));
    }

    [Fact]
    public async Task New_group_does_not_warn_about_erased_events()
    {
        await using var publisher = await PublishAsync();
        var erased = await publisher.Get<IConsumerGroups>().EraseAsync<Credited>(_ => true);
        Assert.Equal(new ErasedEvents(20, 0), erased);

        await using var host = await HandleAllAsync(_ => { });

        Assert.Empty(WarningsOf(host));
    }

    private static IEnumerable<string> WarningsOf(TestHost host)
        => host.Log.Lines.Where(line => line.Level >= LogLevel.Warning && line.Text.Contains(Group, StringComparison.Ordinal))
            .Select(line => line.Text);

    private static IReadOnlyList<StreamPart> PartsOf(TestHost host) => ((RedisStore)host.Store).Events.Of(typeof(Credited)).Stream.Parts;

    private RedisCoordinationBuilder Declare(RedisCoordinationBuilder builder) => builder.ConfigureEvent<Credited>(options =>
    {
        options.Stream = _stream;
        options.Partitions = new Partitions(_stream, 2);
        options.PartitionKey = credited => credited.AccountId;
    });

    private async Task<TestHost> PublishAsync()
    {
        var publisher = await TestHost.StartAsync(redis.ConnectionString, builder => Declare(builder));
        await Task.WhenAll(Enumerable.Range(0, 20).Select(number => publisher.Events.PublishAsync(new Credited($"{number}"))));
        return publisher;
    }

    private async Task PublishAndTrimAsync()
    {
        await using var publisher = await PublishAsync();
        foreach (var part in PartsOf(publisher))
        {
            Assert.True(await publisher.Database.StreamTrimAsync(part.Key, maxLength: 1) > 0);
        }
    }

    /// <summary>Starts an instance of the group, and waits until the group has handled new events in each partition.</summary>
    private async Task<TestHost> HandleAllAsync(Action<ConsumerGroupOptions> configure)
    {
        var host = await TestHost.StartAsync(
            redis.ConnectionString, builder => Declare(builder).AddHandler<Credited, Handler>(Group, configure));
        await using var publisher = await PublishAsync();
        await Eventually.TrueAsync(IsIdleAsync, "the group has handled the events of each partition");
        return host;

        async Task<bool> IsIdleAsync()
        {
            var groups = await Task.WhenAll(PartsOf(host).Select(part => host.Database.StreamGroupInfoAsync(part.Key)));
            var status = await host.Get<IConsumerGroups>().DescribeAsync(_stream, Group);
            return groups.All(ofPart => ofPart.Length == 1) && status is { Lag: 0, Pending: 0 };
        }
    }

    private sealed class Handler : IEventHandler<Credited>
    {
        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
