using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class CoordinationConsumerTests(RedisFixture redis)
    : ConformanceCases(RunAsync, redis.ConnectionString, Eventually.DefaultBound), IClassFixture<RedisFixture>
{
    private static async Task RunAsync(Subscription subscription, Func<int, Task> handle, CancellationToken stopping)
    {
        await using var client = new TestClient(await RedisDeployment.ConnectAsync(subscription.ConnectionString), TimeProvider.System);
        var options = new ConsumerGroupOptions
        {
            Group = Subscription.Group, MinIdle = subscription.MinIdle, MaxDeliveries = 1000,
        };
        await using var group = new RunningGroup<Numbered>(
            client, Numbered.Topic(subscription.Stream), options, (message, token) => handle(message.Value.Number).WaitAsync(token));
        await group.Completion.WaitAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
