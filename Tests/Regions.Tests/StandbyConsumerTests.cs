using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Failover;
using AspireRedis.Testing;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests;

public sealed partial class StandbyConsumerTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly StreamTopic<Arrival> s_topic = new("arrivals", "arrival", 1, ArrivalJson.Default.Arrival);

    [Fact]
    public async Task Consumers_of_a_standby_handle_nothing_and_start_when_their_region_becomes_active()
    {
        var server = redis.Redis.Topology.Primary.Address;
        await using var monitor = new RegionMonitor(new RegionOptions
        {
            Name = "eu",
            Interval = TimeSpan.FromMilliseconds(50),
            Regions =
            {
                new RegionDefinition { Name = "eu", ConnectionString = $"{redis.ConnectionString},serviceName=none", Servers = $"{server}" },
            },
        });
        // This connection ignores regions. Its writes represent those that replication would copy to a standby.
        await using var replication = await RedisDeployment.ConnectAsync(redis.ConnectionString);
        await replication.Database.StringSetAsync(RegionPermit.LastKey, "us 7 1764406805000");
        await new StreamProducer(replication, TimeProvider.System).AppendAsync(s_topic, new Arrival("one"));
        await replication.Database.StreamCreateConsumerGroupAsync(s_topic.Key, "standby", StreamPosition.Beginning);
        await using var standby = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(redis.ConnectionString), guard: monitor);
        using var stopping = new CancellationTokenSource();
        var inStandby = new Recorder();
        var consuming = new List<Task> { RunAsync(standby, "standby", inStandby) };
        await Eventually.TrueAsync(() => monitor.Current is { IsReached: true, IsActive: false }, "the region is a standby");

        // A group that ignores regions starts later and handles the event. If the standby's group consumed events, it would have handled
        // the event by then.
        var elsewhere = new Recorder();
        consuming.Add(RunAsync(replication, "elsewhere", elsewhere));
        await Eventually.TrueAsync(() => !elsewhere.Handled.IsEmpty, "the other group handles the event");
        Assert.Empty(inStandby.Handled);

        var options = ConfigurationOptions.Parse(redis.ConnectionString);
        await using var link = new NodeLink(options.EndPoints[0], options.EndPoints[0], options, Eventually.DefaultBound);
        Assert.Null(await new PermitWriter(TimeProvider.System).GrantAsync(
            link, new RegionPermit("eu", 8), Stopwatch.GetTimestamp() + (600 * Stopwatch.Frequency), default));
        await Eventually.TrueAsync(() => !inStandby.Handled.IsEmpty, "the promoted region's consumers start");

        await stopping.CancelAsync();
        await Task.WhenAll(consuming);

        Task RunAsync(RedisDeployment deployment, string group, Recorder handler) => new ConsumerGroup<Arrival>(deployment, s_topic,
            new ConsumerGroupOptions<Arrival> { Group = group }, handler, TimeProvider.System, NullLogger<ConsumerGroup<Arrival>>.Instance)
            .RunAsync(stopping.Token);
    }

    internal sealed record Arrival(string Text);

    [JsonSerializable(typeof(Arrival))]
    internal sealed partial class ArrivalJson : JsonSerializerContext;

    private sealed class Recorder : IStreamHandler<Arrival>
    {
        public ConcurrentQueue<string> Handled { get; } = [];

        public Task<HandlerResult> HandleAsync(StreamMessage<Arrival> message, CancellationToken cancellationToken)
        {
            Handled.Enqueue(message.Value.Text);
            return Task.FromResult(HandlerResult.Acknowledged);
        }
    }
}
