using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Checks that the event classes of an existing application need no change.</summary>
[Trait("Speed", "Fast")]
public sealed class ExistingEventTests : TestHosts
{
    private readonly InMemoryRedis _redis = new(new TestClock());
    private readonly List<object> _received = [];

    [Fact]
    public async Task Consumer_that_starts_first_has_its_own_copy_of_the_class_with_fewer_properties()
    {
        await StartAsync(redis => redis.AddHandler<Mail.Shipped, Collector<Mail.Shipped>>("mail"));

        await PublishAsync(await StartAsync(), new Shop.Shipped(7, "Oslo"));

        Assert.Equal([new Mail.Shipped(7)], _received);
    }

    [Fact]
    public async Task Consumer_with_other_partitions_does_not_block_the_publisher()
    {
        var consumer = await StartAsync(redis => redis
            .AddHandler<Mail.Shipped, Collector<Mail.Shipped>>("mail")
            .Partition("wrong", 2).Event<Mail.Shipped>(shipped => $"{shipped.Order}"));
        var publisher = await StartAsync();

        await publisher.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Shop.Shipped(7, "Oslo"));

        var lifetime = consumer.Services.GetRequiredService<IHostApplicationLifetime>();
        await Eventually.TrueAsync(() => lifetime.ApplicationStopping.IsCancellationRequested, "the consumer finds its mistake");
        await Assert.ThrowsAsync<PartitionException>(() => StopAndDisposeAsync(consumer));
    }

    [Fact]
    public async Task Two_classes_with_one_name_in_one_service_are_refused()
    {
        var host = await StartAsync(redis => redis.AddHandler<Mail.Shipped, Collector<Mail.Shipped>>("mail"));

        await Assert.ThrowsAsync<InvalidOperationException>(() => PublishAsync(host, new Shop.Shipped(7, "Oslo")));
    }

    [Fact]
    public async Task Event_that_a_handler_of_its_base_class_would_miss_is_refused()
    {
        var host = await StartAsync(redis => redis.AddHandler<Message, Collector<Message>>("audit"));

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => PublishAsync(host, new Shop.Shipped(7, "Oslo")));

        Assert.Contains("[JsonDerivedType(typeof(Shipped), \"Shipped\")]", refusal.Message);
    }

    [Fact]
    public async Task Dead_letter_for_a_missing_property_names_the_remedy()
    {
        await StartAsync(redis => redis.AddHandler<Shop.Shipped, Collector<Shop.Shipped>>("shop"));

        await PublishAsync(await StartAsync(), new Mail.Shipped(7));

        Assert.Contains("default value", Assert.Single(_redis.DeadLetters()).Reason);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.AddSingleton(_received).UseInMemoryRedis(_redis);

    private async Task PublishAsync(IHost host, object message)
    {
        await host.Services.GetRequiredService<IEventPublisher>().PublishAsync(message);
        await _redis.WaitUntilIdleAsync();
    }

    [RedisName("message")]
    public record Message
    {
        public Guid Id { get; init; } = Guid.NewGuid();
    }

    public static class Shop
    {
        [RedisName("shipped")]
        public sealed record Shipped(int Order, string City) : Message;
    }

    public static class Mail
    {
        [RedisName("shipped")]
        public sealed record Shipped(int Order);
    }

    public sealed class Collector<T>(List<object> received) : IEventHandler<T>
        where T : class
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            received.Add(message);
            return Task.CompletedTask;
        }
    }
}
