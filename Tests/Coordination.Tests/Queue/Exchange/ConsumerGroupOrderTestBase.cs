using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Contains the helpers of <see cref="ConsumerGroupOrderCases"/> and <see cref="ConsumerGroupOrderTimingCases"/>.</summary>
public abstract class ConsumerGroupOrderTestBase
{
    private protected static TestTopic<Numbered> Ordered(string name) => new(name, events => events.OrderingKey = n => $"{n.Number % 10}");

    private protected static ConsumerGroupOptions Options(Action<ConsumerGroupOptions>? configure = null)
    {
        var options = new ConsumerGroupOptions
        {
            Group = "g",
            RetryDelay = TimeSpan.FromMilliseconds(20),
            MaxRetryDelay = TimeSpan.FromMilliseconds(100),
            MaxDeliveries = 1000,
        };
        configure?.Invoke(options);
        return options;
    }

    private protected static void AssertOrdered(RunningGroup<Numbered> group, int count)
    {
        Assert.Equal(count, group.Received.Count);
        foreach (var key in group.Received.GroupBy(m => m.Value.Number % 10))
        {
            Assert.Equal(key.Select(m => m.Value.Number).Order(), key.Select(m => m.Value.Number));
        }
    }
}
