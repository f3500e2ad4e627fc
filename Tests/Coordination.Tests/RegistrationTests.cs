using System.Collections.Concurrent;
using AspireRedis.Coordination.RateLimiting;
using AspireRedis.Puppet.Holding;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests;

public sealed class RegistrationTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Two_groups_of_the_same_event_run_once_the_host_has_started()
    {
        var topic = Numbered.Topic("registered");
        using var host = Build(services =>
        {
            services.AddConsumerGroup<Numbered, Recorder>(topic, "one");
            services.AddConsumerGroup<Numbered, Recorder>(topic, "two");
        });
        var provider = host.Services;
        Assert.IsType<RedisLeaseProvider>(provider.GetRequiredService<ILeaseProvider>());
        Assert.IsType<SharedLeaseProvider>(provider.GetRequiredService<ISharedLeaseProvider>());
        Assert.IsType<SemaphoreProvider>(provider.GetRequiredService<ISemaphoreProvider>());
        Assert.NotNull(provider.GetRequiredService<RedisRateLimiters>());
        Assert.NotNull(provider.GetRequiredService<DurableWriter>());
        // A web server starts after these services. If its port is in use, no event may have been handled.
        foreach (var service in provider.GetServices<IHostedService>())
        {
            await service.StartAsync(default);
        }
        await provider.GetRequiredService<StreamProducer>().AppendAsync(topic, new Numbered(1));

        var recorder = provider.GetRequiredService<Recorder>();
        var other = new Recorder();
        using var ending = new CancellationTokenSource();
        var running = new ConsumerGroup<Numbered>(provider.GetRequiredService<RedisDeployment>(), topic, new() { Group = "other" }, other,
            TimeProvider.System, NullLogger<ConsumerGroup<Numbered>>.Instance).RunAsync(ending.Token);
        await Eventually.TrueAsync(() => !other.Groups.IsEmpty, "a group that runs without the host gets the event");
        Assert.Empty(recorder.Groups);
        await ending.CancelAsync();
        await running;

        ((ApplicationLifetime)provider.GetRequiredService<IHostApplicationLifetime>()).NotifyStarted();
        await Eventually.TrueAsync(() => recorder.Groups.Order().SequenceEqual(["one", "two"]), "both groups get the event");
        await host.StopAsync();
    }

    [Fact]
    public async Task First_call_waits_for_the_connection_if_no_host_has_started()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Services.AddRedisCoordinationCore();
        await using var services = builder.Services.BuildServiceProvider();

        Assert.Null(await services.GetRequiredService<IRedisStore>().GetAsync<Numbered>("missing"));
    }

    [Fact]
    public void Two_handlers_with_the_same_group_are_rejected()
    {
        var thrown = Assert.Throws<InvalidOperationException>(() => Build(services =>
        {
            services.AddConsumerGroup<Numbered, Recorder>(Numbered.Topic("twice"), "one");
            services.AddConsumerGroup<Numbered, Recorder>(Numbered.Topic("twice"), "one");
        }));

        Assert.Contains("'one' of 'twice'", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Group_that_starts_at_the_end_gets_the_first_event_after_the_start_of_the_host()
    {
        var topic = Numbered.Topic("from-now");
        using var host = Build(services
            => services.AddConsumerGroup<Numbered, Recorder>(topic, "new", (o, _) => o.StartAt = StartPosition.End));
        await host.StartAsync();

        await host.Services.GetRequiredService<StreamProducer>().AppendAsync(topic, new Numbered(1));

        await Eventually.TrueAsync(
            () => host.Services.GetRequiredService<Recorder>().Groups.Count == 1, "the group gets the event");
        await host.StopAsync();
    }

    private IHost Build(Action<IServiceCollection> add)
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Services.AddRedisCoordinationCore();
        add(builder.Services);
        return builder.Build();
    }

    private sealed class Recorder : IStreamHandler<Numbered>
    {
        public ConcurrentQueue<string> Groups { get; } = new();

        public Task<HandlerResult> HandleAsync(StreamMessage<Numbered> message, CancellationToken cancellationToken)
        {
            Groups.Enqueue(message.Group);
            return Task.FromResult(HandlerResult.Handled);
        }
    }
}
