using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests.WriteGuard;

public sealed class StandbyConsumerTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Stream = "events:arrival:{default}";

    [Fact]
    public async Task Standby_consumers_stay_idle_until_their_region_becomes_active()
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
        await replication.Database.StringSetAsync(WritePermit.LastKey, "us 7 1764406805000 - -");
        await replication.Database.StreamAddAsync(Stream, [new("schema_version", 1), new("text", "one")]);
        await replication.Database.StreamCreateConsumerGroupAsync(Stream, "standby", StreamPosition.Beginning);
        await using var standby = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(redis.ConnectionString), guard: monitor);
        var inStandby = new Recorder();
        using var waiting = await StartAsync(standby, "standby", inStandby);
        await Eventually.TrueAsync(() => monitor.Current is { IsReached: true, IsActive: false }, "the region is a standby");

        // A group that ignores regions starts later and handles the event. If the standby's group consumed events, it would have handled
        // the event by then.
        var elsewhere = new Recorder();
        using var running = await StartAsync(replication, "elsewhere", elsewhere);
        await Eventually.TrueAsync(() => !elsewhere.Handled.IsEmpty, "the other group handles the event");
        Assert.Empty(inStandby.Handled);
        // A standby serves reads.
        Assert.Equal(1, (await waiting.Services.GetRequiredService<IConsumerGroups>().DescribeAsync("events:arrival", "standby"))!.Lag);
        Assert.Null(await waiting.Services.GetRequiredService<IRedisStore>().GetAsync<Arrival>("missing"));

        var options = ConfigurationOptions.Parse(redis.ConnectionString);
        await using var link = new NodeLink(options.EndPoints[0], options.EndPoints[0], options, Eventually.DefaultBound);
        var lease = new RegionLease("eu", 8, Stopwatch.GetTimestamp() + (600 * Stopwatch.Frequency));
        await new WritePermitIssuer(TimeProvider.System, (_, _) => Task.CompletedTask)
            .GrantAsync((await RegionServers.ReadServerAsync(link, default))!, lease, default);
        await Eventually.TrueAsync(() => !inStandby.Handled.IsEmpty, "the promoted region's consumers start");

        await Task.WhenAll(waiting.StopAsync(), running.StopAsync());

        static async Task<IHost> StartAsync(RedisDeployment deployment, string group, Recorder handler)
        {
            var builder = TestHost.CreateBuilder();

            // The release check would refuse the host that ignores regions.
            builder.Services.AddSingleton(deployment).AddSingleton(handler).AddRedisCoordinationCore().NamedAfterHost()
                .Configure(options => options.ReleaseCheckOnlyWarns = deployment.Guard is null)
                .AddHandler<Arrival, Recorder>(group);
            return await TestHost.BuildAndStartAsync(builder);
        }
    }

    [RedisName("arrival")]
    internal sealed record Arrival(string Text);

    private sealed class Recorder : IEventHandler<Arrival>
    {
        public ConcurrentQueue<string> Handled { get; } = [];

        public Task HandleAsync(Arrival message, EventContext context, CancellationToken cancellationToken)
        {
            Handled.Enqueue(message.Text);
            return Task.CompletedTask;
        }
    }
}
