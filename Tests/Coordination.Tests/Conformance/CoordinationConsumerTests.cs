using AspireRedis.Puppet.Holding;
using AspireRedis.Testing;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Conformance;

public sealed class CoordinationConsumerTests(RedisFixture redis)
    : ConformanceCases(RunAsync, redis.ConnectionString, Eventually.DefaultBound), IClassFixture<RedisFixture>
{
    private static async Task RunAsync(Subscription subscription, Func<int, Task> handle, CancellationToken stopping)
    {
        await using var deployment = await RedisDeployment.ConnectAsync(subscription.ConnectionString);
        var options = new ConsumerGroupOptions<Numbered>
        {
            Group = Subscription.Group, Consumer = subscription.Consumer, MinIdle = subscription.MinIdle, MaxDeliveries = 1000,
        };
        await new ConsumerGroup<Numbered>(deployment, Numbered.Topic(subscription.Stream), options, new Handler(handle),
            TimeProvider.System, NullLogger<ConsumerGroup<Numbered>>.Instance).RunAsync(stopping);
    }

    private sealed class Handler(Func<int, Task> handle) : IStreamHandler<Numbered>
    {
        public async Task<HandlerResult> HandleAsync(StreamMessage<Numbered> message, CancellationToken cancellationToken)
        {
            await handle(message.Value.Number).WaitAsync(cancellationToken);
            return HandlerResult.Handled;
        }
    }
}
