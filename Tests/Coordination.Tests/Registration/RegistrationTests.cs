using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;

namespace AspireRedis.Coordination.Tests.Registration;

[Trait("Speed", "Fast")]
public sealed class RegistrationTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Two_consumer_groups_for_the_same_event_type_both_run_after_host_startup()
    {
        var topic = Numbered.Topic("{registered}");
        using var host = Build(app => app.ConfigureEvent<Numbered>(topic.Configure)
            .AddHandler<Numbered, Recorder>("one").AddHandler<Numbered, Recorder>("two"));
        var provider = host.Services;
        // A web server starts after these services. If its port is in use, no event may have been handled.
        foreach (var service in provider.GetServices<IHostedService>())
        {
            await service.StartAsync(default);
        }
        await provider.GetRequiredService<IEventPublisher>().PublishAsync(new Numbered(1));

        var recorder = provider.GetRequiredService<Recorder>();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = new RunningGroup<Numbered>(client, topic, new() { Group = "other" });
        await other.ReceivedAsync(1);
        Assert.Empty(recorder.Groups);

        ((ApplicationLifetime)provider.GetRequiredService<IHostApplicationLifetime>()).NotifyStarted();
        await Eventually.TrueAsync(() => recorder.Groups.Order().SequenceEqual(["one", "two"]), "both groups get the event");
        await host.StopAsync();
    }

    [Fact]
    public async Task Second_deployment_does_not_fall_back_to_the_services_of_the_first()
    {
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Services.AddRedisCoordinationCore().NamedAfterHost();
        builder.Services.AddRedisCoordinationCore("other").NamedAfterHost();
        builder.Services.RemoveAllKeyed<RedisDeployment>("other");
        await using var services = builder.Services.BuildServiceProvider();

        Assert.NotNull(services.GetRequiredService<IRedisStore>());
        Assert.Throws<InvalidOperationException>(() => services.GetRequiredKeyedService<IRedisStore>("other"));
    }

    [Fact]
    public async Task First_call_waits_for_the_connection_if_no_host_has_started()
    {
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        builder.Services.AddRedisCoordinationCore().NamedAfterHost();
        await using var services = builder.Services.BuildServiceProvider();

        Assert.Null(await services.GetRequiredService<IRedisStore>().GetAsync<Numbered>("missing"));
    }

    [Fact]
    public async Task Group_that_starts_at_the_stream_end_gets_the_first_event_after_host_startup()
    {
        using var host = Build(app => app.AddHandler<Numbered, Recorder>("new", group => group.StartAt = StartPosition.End));
        await host.StartAsync();

        await host.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Numbered(1));

        await Eventually.TrueAsync(
            () => host.Services.GetRequiredService<Recorder>().Groups.Count == 1, "the group gets the event");
        await host.StopAsync();
    }

    private IHost Build(Action<RedisCoordinationBuilder> add)
    {
        var builder = TestHost.CreateBuilder(redis.ConnectionString);
        add(builder.Services.AddSingleton<Recorder>().AddRedisCoordinationCore().NamedAfterHost());
        return builder.Build();
    }

    private sealed class Recorder : IEventHandler<Numbered>
    {
        public ConcurrentQueue<string> Groups { get; } = new();

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            Groups.Enqueue(context.Group);
            return Task.CompletedTask;
        }
    }
}
